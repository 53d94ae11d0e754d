//! Batching scenarios. They count log entries, which dominate a node's cost.

use std::time::Duration;

use lock_core::{AcquireId, AcquireStatus, Command, LockNames, WaitMs};
use lock_node::{Batching, LockService};
use openraft::AsyncRuntime;

use super::{open_session, start_nodes};
use crate::history::Attempt;
use crate::runtime::{SimRt, true_ns};
use crate::site::client_endpoint;

const TTL: Duration = Duration::from_secs(60);
const NODES: u64 = 3;
const KEEP_ALIVE_SESSIONS: u64 = 60;
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(1);
const LATENCY_SAMPLES: usize = 10;

/// Two clients pass one lock to each other `count` times; each waits for it again before the other releases
/// it. Returns the number of log entries.
pub fn hand_overs(seed: u64, count: u64) -> u64 {
    SimRt::with_seed(seed).block_on(async {
        let (world, leader) = start_nodes(seed, NODES).await;
        let service = leader.service();
        let first_session = open_session(&world, client_endpoint(1), TTL).await.id;
        let second_session = open_session(&world, client_endpoint(2), TTL).await.id;
        let mut holder = Attempt { session: first_session, id: AcquireId::new(1) };
        let mut waiter = Attempt { session: second_session, id: AcquireId::new(1) };
        acquire(service.clone(), holder).await;

        let start_index = last_log_index(service);
        for _ in 0..count {
            let acquire_task = SimRt::spawn(acquire(service.clone(), waiter));
            // Let the acquire reach the leader's batcher just before the release.
            SimRt::sleep(Duration::from_micros(500)).await;
            let Attempt { session: session_id, id: acquire_id } = holder;
            service
                .propose(Batching::AtOnce, Command::Release { session_id, acquire_id })
                .await
                .expect("there is a leader");
            acquire_task.await.expect("the waiter gets the lock");

            // The clients swap roles.
            holder = waiter;
            waiter = Attempt { session: session_id, id: AcquireId::new(acquire_id.get() + 1) };
        }
        last_log_index(service) - start_index
    })
}

fn last_log_index(service: &LockService<SimRt>) -> u64 {
    service.status().last_log_index.unwrap_or(0)
}

/// Waits until the attempt is granted the lock.
async fn acquire(service: LockService<SimRt>, attempt: Attempt) {
    let names = LockNames::parse(&["gate"]).expect("one name");
    let wait = WaitMs::new(10_000).expect("within the limits");
    let acquired = service.acquire(Batching::AtOnce, attempt.session, attempt.id, names, wait).await;
    assert!(matches!(acquired, Ok(AcquireStatus::Granted { .. })), "{acquired:?}");
}

/// Sends sixty keep-alives, one per millisecond. Returns the number of log entries, and the median latency of
/// a different command sent just after a keep-alive.
pub fn keep_alives(seed: u64) -> (u64, Duration) {
    SimRt::with_seed(seed).block_on(async {
        let (world, leader) = start_nodes(seed, NODES).await;
        let service = leader.service();
        let mut sessions = Vec::new();
        for client in (1..=KEEP_ALIVE_SESSIONS).map(client_endpoint) {
            sessions.push(open_session(&world, client, TTL).await.id);
        }
        let keep_alive = |session_id| {
            let service = service.clone();
            let command = Command::KeepAlive { session_id, acknowledged: None };
            SimRt::spawn(async move { service.propose(Batching::AtOnce, command).await })
        };

        let start_index = last_log_index(service);
        let mut tasks = Vec::new();
        for session in &sessions {
            tasks.push(keep_alive(*session));
            SimRt::sleep(KEEP_ALIVE_INTERVAL).await;
        }
        for task in tasks {
            task.await.expect("no panic").expect("there is a leader");
        }
        let entries = last_log_index(service) - start_index;

        // Measure whether a pending keep-alive delays another command. `Expire` needs no session.
        let mut latencies = Vec::new();
        for _ in 0..LATENCY_SAMPLES {
            let keep_alive_task = keep_alive(sessions[0]);
            SimRt::sleep(KEEP_ALIVE_INTERVAL).await;
            let sent_at_ns = true_ns();
            service.propose(Batching::AtOnce, Command::Expire).await.expect("there is a leader");
            latencies.push(Duration::from_nanos(true_ns() - sent_at_ns));
            keep_alive_task.await.expect("no panic").expect("there is a leader");
        }
        latencies.sort();
        (entries, latencies[latencies.len() / 2])
    })
}
