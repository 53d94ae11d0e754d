//! The Rust client against a real cluster: acquiring, releasing, and detecting a lost lock.

use std::assert_matches;
use std::time::Duration;

use lock_client::{ClientConfig, LockClient, LockError};
use lock_core::limits::{ACQUISITIONS_PER_SESSION_MAX, NAME_BYTES_MAX};
use testkit::{DEADLINE, eventually};
use tokio::time::{Instant, timeout};

use crate::api::{Session, until_waiters};
use crate::cluster::{Cluster, TTL, WAIT, WAIT_MAX};

/// Returns the name of the lock that the tests contend for, as the list that `acquire` takes.
fn gate() -> Vec<String> {
    vec!["gate".to_owned()]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_is_given_back_by_release_and_by_drop() {
    let cluster = Cluster::start_steady(3).await;
    let client = cluster.client("a client", TTL).await;
    assert_eq!(client.session_id(), None, "nothing is opened before it is needed");

    // A held lock keeps another client out.
    let first = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let other = cluster.client("another", TTL).await;
    assert_eq!(other.acquire(&gate(), Duration::ZERO).await.err(), Some(LockError::Held));
    assert_eq!(other.acquire(&gate(), Duration::from_millis(200)).await.err(), Some(LockError::WaitTimeout));

    // An explicit release frees the lock.
    let first_token = first.fencing_token();
    first.release().await.expect("released");
    let second = other.acquire(&gate(), Duration::ZERO).await.expect("free again");
    assert!(second.fencing_token() > first_token);

    // So does dropping the grant.
    drop(second);
    let third = client.acquire(&gate(), WAIT).await.expect("released when it was dropped");
    drop(third);
    cluster.until_all_locks_free().await;

    // A closed client has no session, and opens no new one.
    client.close().await;
    other.close().await;
    eventually(DEADLINE, "the sessions to be closed", async || {
        (cluster.counts().await.sessions == 0).then_some(())
    })
    .await;
    assert_matches!(client.acquire(&gate(), Duration::ZERO).await, Err(LockError::Unavailable { .. }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_acquire_leaves_no_holder_and_no_waiter() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.client("a holder", TTL).await;
    let grant = holder.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let client = cluster.client("impatient", TTL).await;

    // Cancel an acquire while it waits.
    let names = gate();
    tokio::select! {
        result = client.acquire(&names, WAIT_MAX) => panic!("the acquire did not wait: {result:?}"),
        () = until_waiters(&cluster.api, "gate", 1) => {}
    }
    until_waiters(&cluster.api, "gate", 0).await;
    grant.release().await.expect("released");

    // Cancel at many other moments, before and after it may have been granted.
    for micros in (0..20_000).step_by(400) {
        let _ = timeout(Duration::from_micros(micros), client.acquire(&gate(), WAIT)).await;
    }
    cluster.until_all_locks_free().await;

    // A cancelled acquire may still be in flight, and hold the lock until its release arrives.
    let grant = holder.acquire(&gate(), WAIT).await.expect("free");
    grant.release().await.expect("released");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_holder_sees_its_lock_as_lost_before_the_next_grant() {
    let cluster = Cluster::start(3).await;
    let ttl = Duration::from_secs(1);
    let client = cluster.client("paused", ttl).await;
    let successor = cluster.client("heir", TTL).await;

    // On a busy machine, a session can expire before its acquire arrives.
    let grant = testkit::repeat_until("a grant", async || client.acquire(&gate(), WAIT).await.ok()).await;

    // Without keep-alives the session expires, and the lock passes to the successor.
    let pause = grant.pause_keep_alive();
    let (lost, next_grant) = tokio::join!(timeout(DEADLINE, grant.lost()), async {
        let next_grant = successor.acquire(&gate(), WAIT).await.expect("granted in the end");
        assert!(grant.is_lost(), "two clients believe that they hold the lock");
        next_grant
    });
    lost.expect("the holder is notified");
    assert!(next_grant.fencing_token() > grant.fencing_token());
    assert_eq!(grant.release().await, Err(LockError::SessionLost));
    drop(pause);

    // A lost session is replaced by the next acquire.
    next_grant.release().await.expect("released");
    drop(client.acquire(&gate(), WAIT).await.expect("granted to a new session"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_shorter_than_the_ttl_loses_nothing() {
    let cluster = Cluster::start(1).await;
    let ttl = Duration::from_secs(6);
    let client = cluster.client("paused", ttl).await;
    let grant = client.acquire(&gate(), Duration::ZERO).await.expect("granted");

    let pause = client.pause_keep_alive().expect("a session is open");
    let old_deadline = grant.deadline();

    // A keep-alive is due after a third of the time to live.
    assert!(timeout(ttl * 2 / 5, grant.lost()).await.is_err());

    // Keep-alives resume, and each one extends the deadline.
    drop(pause);
    eventually(DEADLINE, "two more keep-alives", async || {
        (grant.deadline() > old_deadline + ttl * 2 / 3).then_some(())
    })
    .await;
    assert!(!grant.is_lost());
    grant.release().await.expect("released");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_opens_a_new_session_when_too_many_acquires_are_unacknowledged() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("busy", TTL).await;

    // Hold one lock throughout, so that no later acquire id can be acknowledged.
    let held = client.acquire(&["held".to_owned()], Duration::ZERO).await.expect("granted");

    // 1,600 acquires are more than one session may leave unacknowledged.
    let mut workers = Vec::new();
    for worker in 0..16 {
        let client = client.clone();
        workers.push(tokio::spawn(async move {
            let names = [format!("own/{worker}")];
            for _ in 0..100 {
                let grant = client.acquire(&names, WAIT).await.expect("granted");
                grant.release().await.expect("released");
            }
        }));
    }
    for worker in workers {
        worker.await.expect("no worker fails");
    }

    assert!(!held.is_lost());
    assert_ne!(client.session_id(), Some(held.session_id()), "later acquires must use a new session");

    // The old session is closed once its last lock is released.
    held.release().await.expect("released");
    eventually(DEADLINE, "the retired session to be closed", async || {
        (cluster.counts().await.sessions == 1).then_some(())
    })
    .await;
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_acquires_of_one_client_are_granted_one_by_one() {
    let acquires: usize = if testkit::is_thorough() { 500 } else { 50 };
    let cluster = Cluster::start(3).await;
    let client = cluster.client("a crowd", TTL).await;

    let mut tasks = Vec::new();
    for _ in 0..acquires {
        let client = client.clone();
        tasks.push(tokio::spawn(async move {
            let grant = client.acquire(&gate(), Duration::from_secs(55)).await.expect("granted");
            let token = grant.fencing_token();
            drop(grant);
            token
        }));
    }
    let mut tokens = Vec::new();
    for task in tasks {
        tokens.push(task.await.expect("no task panics"));
    }

    // Each grant has its own fencing token.
    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), acquires);
    cluster.until_all_locks_free().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_cluster_an_acquire_ends_by_its_own_deadline() {
    let ports = testkit::free_ports(2);
    let urls = ports.iter().map(|port| format!("http://127.0.0.1:{port}"));
    let client = LockClient::connect(ClientConfig::new(urls)).await.expect("a client");

    // The client gives up after its wait plus a grace period of a few seconds.
    let started = Instant::now();
    let result = client.acquire(&gate(), Duration::from_millis(100)).await;
    assert_matches!(result, Err(LockError::Unavailable { .. }));
    assert!(started.elapsed() < Duration::from_secs(6));

    assert!(LockClient::connect(ClientConfig::default()).await.is_err(), "a client needs a URL");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_names_and_waits_are_rejected_as_not_retryable() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("wrong", TTL).await;

    // (lock names, wait)
    let cases = [
        (vec![], Duration::ZERO),
        (vec![String::new()], Duration::ZERO),
        (vec!["x".repeat(NAME_BYTES_MAX + 1)], Duration::ZERO),
        (gate(), WAIT_MAX + Duration::from_millis(1)),
    ];

    for (names, wait) in cases {
        let error = client.acquire(&names, wait).await.expect_err("refused");
        assert_matches!(error, LockError::Invalid { ref slug, .. } if slug == "invalid-request");
        assert!(!error.retryable());
    }
}

/// A way to make a client's session unusable, through requests that the client does not know about.
#[derive(Clone, Copy, Debug)]
enum SessionFault {
    /// The client's next acquire ids are already acknowledged.
    IdsAcknowledged,
    /// The session has reached its limit of unacknowledged acquires.
    Full,
    Closed,
    /// The client's next acquire ids were already used for another lock.
    IdsTaken,
}

impl SessionFault {
    const ALL: [Self; 4] = [Self::IdsAcknowledged, Self::Full, Self::Closed, Self::IdsTaken];

    async fn inject(self, cluster: &Cluster, session: &Session) {
        match self {
            Self::IdsAcknowledged => {
                // Only an id that has had a response can be acknowledged.
                let high_id = 1 << 60;
                session.release(high_id).await.expect_problem(404, "not-held");
                session.keep_alive(Some(high_id)).await.expect(200);
            }
            Self::Full => {
                let first_id = 10_000;
                let excess_id = first_id + ACQUISITIONS_PER_SESSION_MAX as u64;
                cluster.use_up_acquire_ids(session, first_id..excess_id).await;
                session.release(excess_id).await.expect_problem(429, "too-many-unacknowledged");
            }
            Self::Closed => {
                session.close().await.expect(204);
            }
            Self::IdsTaken => {
                for id in 1..20 {
                    session.acquire(id, &["another"], 0).await;
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_rejects_acquires_is_replaced() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("a client", TTL).await;
    for fault in SessionFault::ALL {
        client.acquire(&gate(), WAIT).await.expect("granted").release().await.expect("released");
        let old_session_id = client.session_id().expect("a session is open");
        let session = Session { api: cluster.api.clone(), id: old_session_id };

        fault.inject(&cluster, &session).await;

        let grant = client.acquire(&gate(), WAIT).await;
        let grant = grant.unwrap_or_else(|error| panic!("{fault:?}: {error}"));
        assert_ne!(grant.session_id(), old_session_id, "{fault:?}");
        grant.release().await.expect("released");
        client.check(DEADLINE).await.expect("the client's health check passes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_kept_session_outlives_many_ttls() {
    let cluster = Cluster::start(3).await;
    let ttl = Duration::from_secs(4);
    let client = cluster.client("a survivor", ttl).await;
    let grant = client.acquire(&gate(), Duration::ZERO).await.expect("granted");

    // The lock must survive four TTLs, so the test waits for that whole time.
    let lost = timeout(ttl * 4, grant.lost()).await;
    assert!(lost.is_err());
    assert!(!grant.is_lost());
    grant.release().await.expect("released");
}
