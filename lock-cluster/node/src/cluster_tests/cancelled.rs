//! An acquire that is dropped at any of its await points leaves no holder and no waiter.
//!
//! `cut_after(n, future)` drops the future after `n` polls, and returns `None` unless it had finished.

use testkit::cut_after;

use super::*;

/// More await points than an acquire has.
const POLLS_MAX: usize = 50;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_of_a_free_lock_is_dropped_at_each_await() {
    let cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, LONG_TTL_MS).await;
    for polls in 0..POLLS_MAX {
        let id = AcquireId::new(polls as u64 + 1);
        let acquire = service.acquire(Batching::AtOnce, session_id, id, names(&["gate"]), wait(LONG_WAIT_MS));
        if let Some(response) = cut_after(polls, acquire).await {
            assert_granted(&response.unwrap());
            assert!(polls >= 2, "an acquire waits at least for its commit");
            return;
        }
        wait_for_cleanup(&service).await;
    }
    panic!("the acquire did not complete in {POLLS_MAX} polls");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_of_a_held_lock_is_dropped_at_each_await() {
    let cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let holder = open_session(&service, LONG_TTL_MS).await;
    let session_id = open_session(&service, LONG_TTL_MS).await;
    for polls in 0..POLLS_MAX {
        let id = AcquireId::new(polls as u64 + 1);
        acquire_now(&service, holder, id.get(), "gate").await;
        let acquire = service.acquire(Batching::AtOnce, session_id, id, names(&["gate"]), wait(LONG_WAIT_MS));

        // The lock is handed over as soon as the acquire waits, so it is also dropped between the grant and
        // its response.
        let hand_over = async {
            wait_for_waiters(&service, 1).await;
            release(&service, holder, id).await;
        };
        let outcome = tokio::select! {
            biased;
            outcome = cut_after(polls, acquire) => outcome,
            outcome = async { hand_over.await; std::future::pending().await } => outcome,
        };

        // This is a retry, or the first attempt if `hand_over` was dropped before it sent its release.
        release(&service, holder, id).await;
        if let Some(response) = outcome {
            assert_granted(&response.unwrap());
            assert!(polls >= 3, "a queued acquire waits for its commit and for the lock");
            return;
        }
        wait_for_cleanup(&service).await;
    }
    panic!("the acquire did not complete in {POLLS_MAX} polls");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_hangs_up_after_an_election_leaves_no_waiter() {
    let mut cluster = Cluster::start(3).await;
    let old_leader = cluster.pin_leader().await;
    let holder = cluster.open_session(LONG_TTL_MS).await;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    cluster.acquire_now(holder, 1, "gate").await;
    let old_service = cluster.service(old_leader).clone();
    let waiter = tokio::spawn(async move {
        retry_on(&[Reason::NoLeader], || {
            old_service.acquire(
                Batching::AtOnce,
                session_id,
                AcquireId::new(1),
                names(&["gate"]),
                wait(LONG_WAIT_MS),
            )
        })
        .await
    });
    wait_for_waiters(cluster.service(old_leader), 1).await;

    cluster.stop(old_leader).await;
    cluster.allow_elections();
    assert!(waiter.await.unwrap().is_err(), "the wait fails when its leader stops");

    // The client does not retry, so the new leader abandons its acquire. A release then cannot grant the lock
    // to a client that is gone.
    let service = cluster.leader_service().await;
    eventually(BEFORE_WAIT_TIMEOUT, "the acquire to be abandoned", async || {
        (service.status().waiters == 0).then_some(())
    })
    .await;
    let release = Command::Release { session_id: holder, acquire_id: AcquireId::new(1) };
    assert_eq!(cluster.propose(release).await, Ok(Reply::Released));
    wait_for_cleanup(service).await;
}

/// Single-threaded, because tokio can pause its clock only on that runtime.
#[tokio::test]
async fn a_client_that_hangs_up_after_a_repeat_leaves_no_waiter() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(cluster.leader().await);
    let service = node.service();
    let holder = open_session(service, LONG_TTL_MS).await;
    let session_id = open_session(service, LONG_TTL_MS).await;
    acquire_now(service, holder, 1, "gate").await;
    let acquire = || {
        service.acquire(Batching::AtOnce, session_id, AcquireId::new(1), names(&["gate"]), wait(LONG_WAIT_MS))
    };

    // The acquire is queued, but its response is lost.
    node.faults().switches().arm("lock.after-commit", always("drop-reply")).unwrap();
    assert_eq!(acquire().await, Err(Reason::OutcomeUnknown.into()));
    node.faults().switches().set("lock.after-commit", None).unwrap();

    let retry = tokio::time::timeout(Duration::from_millis(200), acquire()).await;
    assert!(retry.is_err(), "the retry waits until its client disconnects");

    // The first request keeps its queue position for five seconds.
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(5)).await;
    tokio::time::resume();
    eventually(BEFORE_WAIT_TIMEOUT, "the acquire to be abandoned", async || {
        (service.status().waiters == 0).then_some(())
    })
    .await;
    release(service, holder, AcquireId::new(1)).await;
    wait_for_cleanup(service).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_that_hangs_up_while_the_leader_accepts_no_commands_gets_no_lock() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    let service = cluster.service(leader);
    let holder = cluster.open_session(LONG_TTL_MS).await;
    let waiter_session = cluster.open_session(LONG_TTL_MS).await;
    let first_token = token(&cluster.acquire_now(holder, 1, "gate").await);
    let mut waiter = Box::pin(cluster.acquire(waiter_session, 1, "gate", wait(LONG_WAIT_MS)));
    tokio::select! {
        biased;
        () = wait_for_waiters(service, 1) => {}
        response = &mut waiter => panic!("the acquire did not wait: {response:?}"),
    }

    // The waiter disconnects while the leader has no quorum, so its `Abandon` cannot be committed yet.
    cluster.isolate(leader);
    eventually(DEADLINE, "no majority", async || service.status().leader.is_none().then_some(())).await;
    drop(waiter);
    assert_eq!(service.propose(Batching::AtOnce, Command::Expire).await, Err(Reason::NoLeader.into()));
    cluster.heal(leader);

    let release = Command::Release { session_id: holder, acquire_id: AcquireId::new(1) };
    eventually(DEADLINE, "the release", async || {
        service.propose(Batching::AtOnce, release.clone()).await.ok()
    })
    .await;
    assert_eq!(
        token(&cluster.acquire_now(holder, 2, "gate").await),
        first_token + 1,
        "the disconnected waiter got no grant"
    );
}

async fn release(service: &LockService, session_id: SessionId, acquire_id: AcquireId) {
    let released = service.propose(Batching::AtOnce, Command::Release { session_id, acquire_id }).await;
    assert_eq!(released, Ok(Reply::Released));
}

/// Waits until no lock is held, and no acquire or request is waiting.
async fn wait_for_cleanup(service: &LockService) {
    eventually(BEFORE_WAIT_TIMEOUT, "no lock or waiter to be left", async || {
        let status = service.status();
        let is_clean = status.locks == 0 && status.waiters == 0 && status.requests_waiting == 0;
        is_clean.then_some(())
    })
    .await;
}
