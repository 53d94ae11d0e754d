//! Waiting acquires: wakeup order, timeouts, session expiry and abandonment.

use lock_core::{ClusterTime, Delivery, Rejection};

use super::*;
use crate::replica::{BatchContent, Replica};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_is_woken_by_the_release_and_in_order() {
    let cluster = Cluster::start(3).await;
    let service = cluster.service(cluster.pin_leader().await);
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    let first_grant = cluster.acquire_now(session_id, 1, "gate").await;

    // Queue the acquires 2 to 4, one after the other.
    let mut waiters = Vec::new();
    for id in 2..=4 {
        let waiter_service = service.clone();
        waiters.push(tokio::spawn(async move {
            retry_on(RETRYABLE, || {
                waiter_service.acquire(
                    Batching::AtOnce,
                    session_id,
                    AcquireId::new(id),
                    names(&["gate"]),
                    wait(LONG_WAIT_MS),
                )
            })
            .await
        }));
        wait_for_waiters(service, waiters.len()).await;
    }

    // Releasing acquire `id` grants the lock to acquire `id + 1`.
    let mut last_token = token(&first_grant);
    for (waiter, id) in waiters.into_iter().zip(1..) {
        let released = cluster.propose(Command::Release { session_id, acquire_id: AcquireId::new(id) }).await;
        assert_eq!(released, Ok(Reply::Released));
        let next_token = token(&waiter.await.unwrap().unwrap());
        assert!(next_token > last_token);
        last_token = next_token;
    }
    assert_eq!(service.status().requests_waiting, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timed_out_and_dropped_acquires_leave_no_waiter() {
    let cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, LONG_TTL_MS).await;
    acquire_now(&service, session_id, 1, "gate").await;

    let timed_out =
        service.acquire(Batching::AtOnce, session_id, AcquireId::new(2), names(&["gate"]), wait(100)).await;
    assert_eq!(timed_out, Ok(AcquireStatus::Ended(EndReason::TimedOut)));

    let waiter_service = service.clone();
    let waiter = tokio::spawn(async move {
        waiter_service
            .acquire(Batching::AtOnce, session_id, AcquireId::new(3), names(&["gate"]), wait(LONG_WAIT_MS))
            .await
    });
    wait_for_waiters(&service, 1).await;
    waiter.abort();
    eventually(BEFORE_WAIT_TIMEOUT, "the acquire to be abandoned", async || {
        (service.status().waiters == 0).then_some(())
    })
    .await;
    assert_eq!(service.status().requests_waiting, 0);
    let retry = acquire_now(&service, session_id, 3, "gate").await;
    assert_eq!(retry, AcquireStatus::Ended(EndReason::Abandoned), "a retry does not revive it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_session_expires_also_across_an_election() {
    let mut cluster = Cluster::start(3).await;
    let live_session = cluster.open_session(LONG_TTL_MS).await;
    // On a busy machine, a session can expire before its acquire arrives.
    let silent_session = eventually(DEADLINE, "a short session that holds the lock", async || {
        let silent_session = cluster.open_session(1_000).await;
        let acquired = cluster.acquire(silent_session, 1, "gate", WaitMs::ZERO).await;
        matches!(acquired, Ok(AcquireStatus::Granted { .. })).then_some(silent_session)
    })
    .await;
    cluster.wait_for_catch_up().await;

    let old_leader = cluster.leader().await;
    cluster.stop(old_leader).await;
    let granted = cluster.acquire(live_session, 1, "gate", wait(LONG_WAIT_MS)).await;
    assert_granted(&granted.unwrap());

    let late_keep_alive =
        cluster.propose(Command::KeepAlive { session_id: silent_session, acknowledged: None }).await;
    assert_eq!(late_keep_alive, Ok(Reply::Rejected(Rejection::SessionExpired)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_waiter_that_was_told_shutting_down_can_be_granted_and_is_then_abandoned() {
    let mut cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, LONG_TTL_MS).await;
    let first_token = token(&acquire_now(&service, session_id, 1, "gate").await);

    let waiter = service.acquire(
        Batching::AtOnce,
        session_id,
        AcquireId::new(2),
        names(&["gate"]),
        wait(LONG_WAIT_MS),
    );
    let (result, ()) = tokio::join!(waiter, async {
        wait_for_waiters(&service, 1).await;
        service.propose(Batching::AtOnce, Command::Expire).await.unwrap();
        cluster.stop(0).await;
    });
    let reason = result.unwrap_err().reason;
    assert_eq!(reason, Reason::ShuttingDown, "{reason}");
    assert!(reason.outcome_unknown(), "{reason}");

    // After the restart, the release grants the lock to acquire 2, whose client never retries. So acquire 3
    // gets it once the leader has abandoned acquire 2.
    cluster.launch(0).await;
    cluster.propose(Command::Release { session_id, acquire_id: AcquireId::new(1) }).await.unwrap();
    let next_grant = cluster.acquire(session_id, 3, "gate", wait(30_000)).await.unwrap();
    assert!(token(&next_grant) > first_token);
    assert_eq!(cluster.acquire_now(session_id, 2, "gate").await, AcquireStatus::Ended(EndReason::Abandoned));
}

#[test]
fn a_new_leader_abandons_an_earlier_waiter_also_if_its_first_entry_grants_the_lock() {
    let replica = Replica::default();
    let session_id = SessionId::new(Uuid::nil());
    // Each term has one entry, so the term also serves as the log index.
    let apply =
        |term, commands| replica.apply(term, term, BatchContent { at: ClusterTime::from_ms(0), commands });
    let acquire = |id| Command::Acquire {
        session_id,
        acquire_id: AcquireId::new(id),
        names: names(&["gate"]),
        wait: wait(LONG_WAIT_MS),
        delivery: Delivery::new(id),
    };

    // Acquire 2 is waiting when term 2 begins, and is granted by its first entry. Acquire 3 is new.
    apply(1, vec![open_command(session_id, LONG_TTL_MS), acquire(1), acquire(2)]);
    replica.end_waits_before(2);
    apply(2, vec![Command::Release { session_id, acquire_id: AcquireId::new(1) }, acquire(3)]);

    let abandon = Command::Abandon { session_id, acquire_id: AcquireId::new(2), delivery: Delivery::new(2) };
    assert_eq!(replica.orphan_cleanup(), [abandon]);
}
