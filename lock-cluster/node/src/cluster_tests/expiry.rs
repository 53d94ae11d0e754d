//! Tests the guarantee that a session expires within a second after its TTL. The clock and the disk flushes
//! are simulated, so the times do not depend on the machine.

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::*;
use crate::raft::tests::{HeldFlushes, lone_node};

const TTL_MS: u64 = 2_000;

#[tokio::test]
async fn a_dead_holder_and_49_dead_waiters_are_gone_within_a_second_after_their_time_to_live() {
    let (dir, held) = (tempfile::tempdir().unwrap(), HeldFlushes::default());
    let (_consensus, service) = lone_node(dir.path(), held.clone()).await;
    eventually(DEADLINE, "it leads", async || service.propose(Command::Expire).await.ok()).await;
    *held.lock().unwrap() = Some(Vec::new());
    tokio::time::pause();
    tokio::spawn(async move {
        loop {
            sleep(Duration::from_millis(1)).await;
            let flushes = held.lock().unwrap().replace(Vec::new());
            flushes.into_iter().flatten().for_each(|done| done(Ok(())));
        }
    });

    let live = open_session(&service, 300_000).await;
    let began = Instant::now();
    let dead = join_all((0..49).map(|_| open_session(&service, TTL_MS))).await;
    let holder = open_session(&service, TTL_MS).await;
    let first = token(&acquire_now(&service, holder, 1, "gate").await);
    let wait_for_gate = async |session_id| {
        let answer = service.acquire(session_id, AcquireId::new(1), names(&["gate"]), wait(60_000)).await;
        let waited_ms = u64::try_from(began.elapsed().as_millis()).unwrap();
        assert!((TTL_MS..TTL_MS + 1_000).contains(&waited_ms), "{answer:?} after {waited_ms} ms");
        answer
    };
    let (refused, granted) =
        tokio::join!(biased; join_all(dead.into_iter().map(wait_for_gate)), wait_for_gate(live));
    assert_eq!(token(&granted.unwrap()), first + 1, "no dead waiter got the lock");
    for answer in refused {
        assert_eq!(answer, Ok(AcquireAnswer::Ended(EndReason::SessionExpired)));
    }
}
