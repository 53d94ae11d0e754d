//! Installing or building a large snapshot must not block the member's runtime thread.

use std::sync::Arc;

use lock_core::{ClusterTime, Delivery, LockState};
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use rustix::time::{ClockId, clock_gettime};

use super::*;
use crate::raft::storage::snapshot::SnapshotDir;
use crate::raft::types::{Membership, Meta};
use crate::raft::{Cfg, StateMachine};
use crate::replica::{ClusterClock, Replica};

/// Each session holds 16,000 names.
const SESSIONS: u64 = if thorough::enabled!() { 20 } else { 2 };
const ACQUISITIONS: u64 = 1_000;
const NAMES: u64 = 16;

fn large_state() -> LockState {
    let mut state = LockState::new();
    for _ in 0..SESSIONS {
        let (session_id, ttl) = (SessionId::new(Uuid::now_v7()), TtlMs::new(300_000).unwrap());
        state.apply(ClusterTime::ZERO, Command::OpenSession { session_id, ttl, label: Label::default() });
        for id in 1..=ACQUISITIONS {
            let names: Vec<_> = (0..NAMES).map(|name| format!("{session_id}/{id}/{name}")).collect();
            let acquire = Command::Acquire {
                session_id,
                acquire_id: AcquireId::new(id),
                names: LockNames::parse(&names).unwrap(),
                wait: WaitMs::ZERO,
                delivery: Delivery::new(id),
            };
            state.apply(ClusterTime::ZERO, acquire);
        }
    }
    state
}

/// Runs `work`, and also returns the CPU time that this thread used. Unlike elapsed time, it does not depend
/// on the machine's load.
async fn with_thread_cpu_time<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let before = used();
    (work.await, used() - before)
}

/// Single-threaded, like a member with the default settings.
#[thorough::only]
#[tokio::test]
async fn a_large_snapshot_delays_no_other_task() {
    let state = large_state().snapshot();
    let (state, encoding) = with_thread_cpu_time(async { postcard::to_stdvec(&state).unwrap() }).await;
    let dir = tempfile::tempdir().unwrap();
    let snapshots = Arc::new(SnapshotDir::open(dir.path()).unwrap());
    let replica = Arc::new(Replica::default());
    let mut machine =
        StateMachine::<crate::Tokio>::new(replica.clone(), Arc::new(ClusterClock::default()), snapshots);
    let meta = Meta { last_log_id: None, last_membership: Membership::default() };

    let (installed, installing) = with_thread_cpu_time(machine.install_snapshot(&meta, state.into())).await;
    installed.unwrap();
    assert_eq!(replica.look(LockState::counts).locks as u64, SESSIONS * ACQUISITIONS * NAMES);
    let mut builder = RaftStateMachine::<Cfg<crate::Tokio>>::get_snapshot_builder(&mut machine).await;
    let (built, building) =
        with_thread_cpu_time(RaftSnapshotBuilder::<Cfg<crate::Tokio>>::build_snapshot(&mut builder)).await;
    built.unwrap();
    // If this thread decoded or encoded the state itself, it would need about as long as it did above, or
    // longer.
    assert!(installing.max(building) < encoding / 2, "{installing:?} and {building:?}, against {encoding:?}");
}
