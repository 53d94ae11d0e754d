//! Network faults: wrong peer secrets, invalid connections, partitions and lost responses.

use std::assert_matches;

use lock_core::LockState;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_does_not_know_the_secret_is_kept_out() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_for_catch_up().await;
    // After its restart, the member dials only the peers that are in its log.
    eventually(DEADLINE, "member 3 to have a log", async || cluster.service(2).status().applied_index).await;

    // Member 3 restarts with a wrong secret.
    cluster.stop(2).await;
    let before = cluster.leader_service().await.status();
    cluster.secret = Secret::new("guessed by a stranger");
    cluster.launch(2).await;
    // Before the first connection attempts, the assertions below would hold with any secret.
    let outages = &cluster.node(2).peers.outages;
    eventually(DEADLINE, "member 3's calls to both peers to fail", async || {
        (!outages.is_reachable(1) && !outages.is_reachable(2)).then_some(())
    })
    .await;

    // The two members write a hundred entries, and the third receives none.
    for _ in 0..100 {
        cluster.propose(Command::Expire).await.unwrap();
    }
    let stranger = cluster.node(2).service().status();
    assert!(stranger.last_log_index <= before.last_log_index, "{stranger:?}");
    assert!(stranger.term <= before.term, "no member responds to its requests for votes");

    // With the right secret, it catches up.
    cluster.stop(2).await;
    cluster.secret = Secret::new("only the members know");
    cluster.launch(2).await;
    cluster.wait_for_catch_up().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partitioned_leader_is_replaced_and_reports_an_unknown_outcome() {
    let cluster = Cluster::start(3).await;
    let old_leader = cluster.pin_leader().await;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    cluster.acquire_now(session_id, 1, "gate").await;
    let service = cluster.service(old_leader).clone();
    let waiter = tokio::spawn(async move {
        retry_on(&[Reason::NoLeader], || {
            service.acquire(
                Batching::AtOnce,
                session_id,
                AcquireId::new(2),
                names(&["gate"]),
                wait(LONG_WAIT_MS),
            )
        })
        .await
    });
    wait_for_waiters(cluster.service(old_leader), 1).await;

    // Without a quorum, the leader can decide neither a new acquire nor the waiting one.
    cluster.isolate(old_leader);
    let result = cluster
        .service(old_leader)
        .acquire(Batching::AtOnce, session_id, AcquireId::new(3), names(&["yard"]), WaitMs::ZERO)
        .await;
    let problem = result.unwrap_err();
    assert_matches!(problem.reason, Reason::OutcomeUnknown | Reason::NoLeader, "{problem:?}");
    let wait_result = tokio::time::timeout(BEFORE_WAIT_TIMEOUT, waiter)
        .await
        .expect("the acquire returns long before its wait timeout")
        .unwrap();
    assert_eq!(wait_result, Err(Reason::OutcomeUnknown.into()), "the wait has an unknown outcome");

    // Elect only now, because a new leader keeps the waiter's queue position for only five seconds.
    cluster.allow_elections();
    eventually(DEADLINE, "another leader", async || {
        let is_new_leader =
            |index: &usize| *index != old_leader && cluster.service(*index).status().role == Role::Leader;
        (0..3).find(is_new_leader)
    })
    .await;
    assert!(cluster.service(old_leader).read(|_| ()).await.is_err(), "the old leader serves no stale read");
    assert_granted(&cluster.acquire_now(session_id, 3, "yard").await);
    let read_waiter = |state: &LockState| state.acquisition(session_id, AcquireId::new(2));
    let waiter_state = cluster.retry_at_leader(async |leader| leader.read(read_waiter).await).await;
    assert_eq!(waiter_state, Ok(Some(AcquireStatus::Queued)), "the waiter stays queued for a retry");

    cluster.heal(old_leader);
    cluster.wait_for_catch_up().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_reply_is_an_unknown_outcome_and_a_retry_gets_the_grant() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(cluster.leader().await);
    let session_id = open_session(node.service(), LONG_TTL_MS).await;

    node.faults().switches().arm("lock.after-commit", always("drop-reply")).unwrap();
    let result = node
        .service()
        .acquire(Batching::AtOnce, session_id, AcquireId::new(1), names(&["gate"]), WaitMs::ZERO)
        .await;
    assert_eq!(result, Err(Reason::OutcomeUnknown.into()));

    node.faults().switches().set("lock.after-commit", None).unwrap();
    assert_granted(&acquire_now(node.service(), session_id, 1, "gate").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_on_the_peer_port_are_disconnected() {
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let peer_addr: SocketAddr = cluster.members[0].peer_addr.parse().unwrap();
    assert_eq!(peer_addr.ip(), Ipv4Addr::LOCALHOST);

    // An HTTP request, garbage, a few bytes, and nothing at all.
    let payloads = [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0xff; 64], &[4, 0, 0, 0, 1], b""];
    futures::future::join_all(payloads.map(async |payload| {
        let mut stranger = tokio::net::TcpStream::connect(peer_addr).await.unwrap();
        stranger.write_all(payload).await.unwrap();
        let mut received = Vec::new();
        // An invalid handshake is disconnected at once, and a missing or partial one after a timeout.
        let _ = tokio::time::timeout(DEADLINE, stranger.read_to_end(&mut received))
            .await
            .expect("the node closes the connection");
    }))
    .await;

    // The member still works.
    cluster.leader_service().await.propose(Batching::AtOnce, Command::Expire).await.unwrap();
}
