//! Waiting acquires: wakeup order, timeouts, session expiry and abandonment.

use lock_core::{ClusterTime, Delivery, Refusal};

use super::*;
use crate::replica::{BatchContent, Replica};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_is_woken_by_the_release_and_in_order() {
    let cluster = Cluster::start(3).await;
    let service = cluster.service(cluster.pin_leader().await);
    let session_id = cluster.open_session(300_000).await;
    let held = cluster.acquire_now(session_id, 1, "gate").await;
    let mut waiters = Vec::new();
    for id in 2..=4 {
        let waiting = service.clone();
        waiters.push(tokio::spawn(async move {
            retry_on(TEMPORARY, || {
                waiting.acquire(session_id, AcquireId::new(id), names(&["gate"]), wait(60_000))
            })
            .await
        }));
        eventually(DEADLINE, "it waits", async || {
            (service.status().waiters == id as usize - 1).then_some(())
        })
        .await;
    }
    let mut last = token(&held);
    for (waiter, id) in waiters.into_iter().zip(1..) {
        let released = cluster.propose(Command::Release { session_id, acquire_id: AcquireId::new(id) }).await;
        assert_eq!(released, Ok(Reply::Released));
        let granted = token(&waiter.await.unwrap().unwrap());
        assert!(granted > last);
        last = granted;
    }
    assert_eq!(service.status().requests_waiting, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timed_out_and_dropped_acquires_leave_no_waiter() {
    let cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, 300_000).await;
    acquire_now(&service, session_id, 1, "gate").await;
    let over = service.acquire(session_id, AcquireId::new(2), names(&["gate"]), wait(100)).await;
    assert_eq!(over, Ok(AcquireAnswer::Ended(EndReason::TimedOut)));

    let waiting = service.clone();
    let dropped = tokio::spawn(async move {
        waiting.acquire(session_id, AcquireId::new(3), names(&["gate"]), wait(60_000)).await
    });
    eventually(DEADLINE, "it waits", async || (service.status().waiters == 1).then_some(())).await;
    dropped.abort();
    eventually(BEFORE_EXPIRY, "it is abandoned", async || (service.status().waiters == 0).then_some(()))
        .await;
    assert_eq!(service.status().requests_waiting, 0);
    let again = acquire_now(&service, session_id, 3, "gate").await;
    assert_eq!(again, AcquireAnswer::Ended(EndReason::Abandoned), "and stays given up");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_session_expires_also_across_an_election() {
    let mut cluster = Cluster::start(3).await;
    let waiting = cluster.open_session(300_000).await;
    // On a busy machine, a session can expire before its acquire arrives.
    let silent = eventually(DEADLINE, "a short session that holds the lock", async || {
        let silent = cluster.open_session(1_000).await;
        let acquired = cluster.acquire(silent, 1, "gate", WaitMs::ZERO).await;
        matches!(acquired, Ok(AcquireAnswer::Granted { .. })).then_some(silent)
    })
    .await;
    cluster.wait_for_catch_up().await;
    let old = cluster.leader().await;
    cluster.stop(old).await;
    let granted = cluster.acquire(waiting, 1, "gate", wait(60_000)).await;
    token(&granted.unwrap());
    let late = cluster.propose(Command::KeepAlive { session_id: silent, acknowledged: None }).await;
    assert_eq!(late, Ok(Reply::Refused(Refusal::SessionExpired)));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_that_was_told_shutting_down_can_be_granted_and_is_then_abandoned() {
    let mut cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, 300_000).await;
    let held = token(&acquire_now(&service, session_id, 1, "gate").await);
    let waiting = service.acquire(session_id, AcquireId::new(2), names(&["gate"]), wait(60_000));
    let (told, ()) = tokio::join!(waiting, async {
        eventually(DEADLINE, "it waits", async || (service.status().waiters == 1).then_some(())).await;
        service.propose(Command::Expire).await.unwrap();
        cluster.stop(0).await;
    });
    let reason = told.unwrap_err().reason;
    assert_eq!(reason, Reason::ShuttingDown, "{reason}");
    assert!(reason.outcome_unknown(), "{reason}");

    cluster.launch(0).await;
    cluster.propose(Command::Release { session_id, acquire_id: AcquireId::new(1) }).await.unwrap();
    assert!(token(&cluster.acquire(session_id, 3, "gate", wait(30_000)).await.unwrap()) > held);
    assert_eq!(cluster.acquire_now(session_id, 2, "gate").await, AcquireAnswer::Ended(EndReason::Abandoned));
}

#[test]
fn a_new_leader_abandons_an_earlier_waiter_also_if_its_first_entry_grants_the_lock() {
    let (replica, session_id) = (Replica::default(), SessionId::new(Uuid::nil()));
    let apply =
        |term, commands| replica.apply(term, term, BatchContent { at: ClusterTime::from_ms(0), commands });
    let acquire = |id| Command::Acquire {
        session_id,
        acquire_id: AcquireId::new(id),
        names: names(&["gate"]),
        wait: wait(60_000),
        delivery: Delivery::new(id),
    };
    apply(1, vec![open_command(session_id, 300_000), acquire(1), acquire(2)]);
    replica.end_waits_before(2);
    apply(2, vec![Command::Release { session_id, acquire_id: AcquireId::new(1) }, acquire(3)]);
    let abandon = Command::Abandon { session_id, acquire_id: AcquireId::new(2), delivery: Delivery::new(2) };
    assert_eq!(replica.orphan_cleanup(), [abandon]);
}
