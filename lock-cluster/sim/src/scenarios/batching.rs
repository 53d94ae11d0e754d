//! Batching scenarios. They count log entries, which dominate a node's cost.

use std::time::Duration;

use lock_core::{AcquireAnswer, AcquireId, Command, LockNames, SessionId, WaitMs};
use lock_node::LockService;
use openraft::AsyncRuntime;

use super::{open, start_nodes};
use crate::runtime::{SimRt, true_ns};

const TTL: Duration = Duration::from_secs(60);

/// Two clients pass one lock to each other `count` times; each waits for it again before the other releases
/// it. Returns the number of log entries.
pub fn hand_overs(seed: u64, count: u64) -> u64 {
    SimRt::with_seed(seed).block_on(async {
        let (world, leader) = start_nodes(seed, 3).await;
        let service = leader.service();
        let mut holder = (open(&world, 101, TTL).await.id, AcquireId::new(1));
        let mut other = (open(&world, 102, TTL).await.id, AcquireId::new(1));
        acquire(service.clone(), holder).await;
        let before = service.status().last_log_index;
        for _ in 0..count {
            let waiting = SimRt::spawn(acquire(service.clone(), other));
            SimRt::sleep(Duration::from_micros(500)).await;
            let (session_id, acquire_id) = holder;
            service.propose(Command::Release { session_id, acquire_id }).await.expect("there is a leader");
            waiting.await.expect("it gets the lock");
            holder = other;
            other = (session_id, AcquireId::new(acquire_id.get() + 1));
        }
        service.status().last_log_index.unwrap_or(0) - before.unwrap_or(0)
    })
}

async fn acquire(service: LockService<SimRt>, (session_id, acquire_id): (SessionId, AcquireId)) {
    let names = LockNames::parse(&["gate"]).expect("one name");
    let wait = WaitMs::new(10_000).expect("within the limits");
    let acquired = service.acquire(session_id, acquire_id, names, wait).await;
    assert!(matches!(acquired, Ok(AcquireAnswer::Granted { .. })), "{acquired:?}");
}

/// Sends sixty keep-alives, one per millisecond. Returns the number of log entries, and the median latency of
/// a different command sent just after a keep-alive.
pub fn keep_alives(seed: u64) -> (u64, Duration) {
    SimRt::with_seed(seed).block_on(async {
        let (world, leader) = start_nodes(seed, 3).await;
        let service = leader.service();
        let mut sessions = Vec::new();
        for client in 101..161 {
            sessions.push(open(&world, client, TTL).await.id);
        }
        let pause = Duration::from_millis(1);
        let keep_alive = |session_id| {
            let service = service.clone();
            let command = Command::KeepAlive { session_id, acknowledged: None };
            SimRt::spawn(async move { service.propose(command).await })
        };
        let before = service.status().last_log_index;
        let mut sent = Vec::new();
        for session in &sessions {
            sent.push(keep_alive(*session));
            SimRt::sleep(pause).await;
        }
        for answer in sent {
            answer.await.expect("no panic").expect("there is a leader");
        }
        let entries = service.status().last_log_index.unwrap_or(0) - before.unwrap_or(0);

        let mut times = Vec::new();
        for _ in 0..10 {
            let first = keep_alive(sessions[0]);
            SimRt::sleep(pause).await;
            let began = true_ns();
            service.propose(Command::Expire).await.expect("there is a leader");
            times.push(Duration::from_nanos(true_ns() - began));
            first.await.expect("no panic").expect("there is a leader");
        }
        times.sort();
        (entries, times[times.len() / 2])
    })
}
