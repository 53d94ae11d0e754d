//! Tests the guarantee that a session expires within a second after its TTL. The clock and the disk flushes
//! are simulated, so the times do not depend on the machine.

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::*;
use crate::raft::tests::{HeldFlushes, lone_node};

const TTL_MS: u64 = 2_000;

#[tokio::test]
async fn a_dead_holder_and_49_dead_waiters_are_gone_within_a_second_after_their_time_to_live() {
    let dir = tempfile::tempdir().unwrap();
    let held_flushes = HeldFlushes::default();
    let (_consensus, service) = lone_node(dir.path(), held_flushes.clone()).await;
    eventually(DEADLINE, "the node to lead", async || {
        service.propose(Batching::AtOnce, Command::Expire).await.ok()
    })
    .await;

    // From here on, time is virtual, and a task completes the log flushes every millisecond.
    *held_flushes.lock().unwrap() = Some(Vec::new());
    tokio::time::pause();
    tokio::spawn(async move {
        loop {
            sleep(Duration::from_millis(1)).await;
            let flushes = held_flushes.lock().unwrap().replace(Vec::new());
            for complete in flushes.unwrap_or_default() {
                complete(Ok(()));
            }
        }
    });

    // A "dead" session has the short TTL, and sends no keep-alive.
    let live_session = open_session(&service, LONG_TTL_MS).await;
    let started_at = Instant::now();
    let dead_sessions = join_all((0..49).map(|_| open_session(&service, TTL_MS))).await;
    let dead_holder = open_session(&service, TTL_MS).await;
    let first_token = token(&acquire_now(&service, dead_holder, 1, "gate").await);

    // The dead sessions queue first, and the live one behind them.
    let wait_for_gate = async |session_id| {
        let result = service
            .acquire(Batching::AtOnce, session_id, AcquireId::new(1), names(&["gate"]), wait(LONG_WAIT_MS))
            .await;
        let waited_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap();
        assert!((TTL_MS..TTL_MS + 1_000).contains(&waited_ms), "{result:?} after {waited_ms} ms");
        result
    };
    let dead_waits = join_all(dead_sessions.into_iter().map(wait_for_gate));
    let (dead_results, live_result) = tokio::join!(biased; dead_waits, wait_for_gate(live_session));

    assert_eq!(token(&live_result.unwrap()), first_token + 1, "no dead waiter got the lock");
    for result in dead_results {
        assert_eq!(result, Ok(AcquireStatus::Ended(EndReason::SessionExpired)));
    }
}
