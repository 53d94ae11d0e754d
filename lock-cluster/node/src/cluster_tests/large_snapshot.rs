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
use crate::runtime::Tokio;

fn sessions() -> u64 {
    if testkit::is_thorough() { 20 } else { 2 }
}

const ACQUIRES_PER_SESSION: u64 = 1_000;
const NAMES_PER_ACQUIRE: u64 = 16;

fn large_state() -> LockState {
    let mut state = LockState::new();
    for _ in 0..sessions() {
        let session_id = SessionId::new(Uuid::now_v7());
        let ttl = TtlMs::new(LONG_TTL_MS).unwrap();
        state.apply(ClusterTime::ZERO, Command::OpenSession { session_id, ttl, label: Label::default() });
        for id in 1..=ACQUIRES_PER_SESSION {
            let names: Vec<_> =
                (0..NAMES_PER_ACQUIRE).map(|name| format!("{session_id}/{id}/{name}")).collect();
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
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let before = cpu_time();
    let output = work.await;
    (output, cpu_time() - before)
}

/// Single-threaded, like a member with the default settings.
#[tokio::test]
#[ignore = "slow"]
async fn a_large_snapshot_delays_no_other_task() {
    // The baseline: what encoding the state on this thread costs.
    let state = large_state().snapshot();
    let (encoded, encode_time) = with_thread_cpu_time(async { postcard::to_vec(&state).unwrap() }).await;

    let dir = tempfile::tempdir().unwrap();
    let snapshots = Arc::new(SnapshotDir::open(dir.path()).unwrap());
    let replica = Arc::new(Replica::default());
    let mut machine =
        StateMachine::<Tokio>::new(replica.clone(), Arc::new(ClusterClock::default()), snapshots);
    let meta = Meta { last_log_id: None, last_membership: Membership::default() };

    let (result, install_time) = with_thread_cpu_time(machine.install_snapshot(&meta, encoded.into())).await;
    result.unwrap();
    assert_eq!(
        replica.look(LockState::counts).locks as u64,
        sessions() * ACQUIRES_PER_SESSION * NAMES_PER_ACQUIRE
    );

    let mut builder = RaftStateMachine::<Cfg<Tokio>>::get_snapshot_builder(&mut machine).await;
    let (result, build_time) =
        with_thread_cpu_time(RaftSnapshotBuilder::<Cfg<Tokio>>::build_snapshot(&mut builder)).await;
    result.unwrap();

    // If this thread decoded or encoded the state itself, it would need about as long as it did above, or
    // longer.
    assert!(install_time < encode_time / 2, "{install_time:?}, against {encode_time:?}");
    assert!(build_time < encode_time / 2, "{build_time:?}, against {encode_time:?}");
}
