//! Network faults: wrong peer secrets, invalid connections, partitions and lost responses.

use lock_core::LockState;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_does_not_know_the_secret_is_kept_out() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_for_catch_up().await;
    // After its restart, the member dials only the peers that are in its log.
    eventually(DEADLINE, "member 3 to have a log", async || cluster.service(2).status().applied_index).await;
    cluster.stop(2).await;
    let before = cluster.leader_service().await.status();
    cluster.secret = Secret::new("guessed by a stranger");
    cluster.launch(2).await;
    // Before the first connection attempts, the assertions below would hold with any secret.
    let outages = &cluster.node(2).peers.outages;
    eventually(DEADLINE, "its calls to both members to fail", async || {
        (!outages.is_reachable(1) && !outages.is_reachable(2)).then_some(())
    })
    .await;

    // The two members write a hundred entries, and the third receives none.
    for _ in 0..100 {
        cluster.propose(Command::Expire).await.unwrap();
    }
    let stranger = cluster.node(2).service().status();
    assert!(stranger.last_log_index <= before.last_log_index, "{stranger:?}");
    assert!(stranger.term <= before.term, "no member answers its requests for votes");
    cluster.stop(2).await;
    cluster.secret = Secret::new("only the members know");
    cluster.launch(2).await;
    cluster.wait_for_catch_up().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partitioned_leader_is_replaced_and_reports_an_unknown_outcome() {
    let cluster = Cluster::start(3).await;
    let old = cluster.pin_leader().await;
    let session_id = cluster.open_session(300_000).await;
    cluster.acquire_now(session_id, 1, "gate").await;
    let waiting = cluster.service(old).clone();
    let waiter = tokio::spawn(async move {
        retry_on(&[Reason::NoLeader], || {
            waiting.acquire(session_id, AcquireId::new(2), names(&["gate"]), wait(60_000))
        })
        .await
    });
    eventually(DEADLINE, "it waits", async || (cluster.service(old).status().waiters == 1).then_some(()))
        .await;

    cluster.isolate(old);
    let acquired =
        cluster.service(old).acquire(session_id, AcquireId::new(3), names(&["yard"]), WaitMs::ZERO).await;
    assert!(
        matches!(
            &acquired,
            Err(problem) if matches!(problem.reason, Reason::OutcomeUnknown | Reason::NoLeader)
        ),
        "{acquired:?}"
    );
    let waited =
        tokio::time::timeout(BEFORE_EXPIRY, waiter).await.expect("long before its wait is over").unwrap();
    assert_eq!(waited, Err(Reason::OutcomeUnknown.into()), "this node does not know how it ended");

    // Not earlier, because a new leader keeps the waiter's queue position for only five seconds.
    cluster.allow_elections();
    eventually(DEADLINE, "another leader", async || {
        let leads = |at: &usize| *at != old && cluster.service(*at).status().role == Role::Leader;
        (0..3).find(leads)
    })
    .await;
    assert!(cluster.service(old).read(|_| ()).await.is_err(), "a read is not answered from before");
    token(&cluster.acquire_now(session_id, 3, "yard").await);
    let place = |state: &LockState| state.acquisition(session_id, AcquireId::new(2));
    let again = cluster.retry_at_leader(async |leader| leader.read(place).await).await;
    assert_eq!(again, Ok(Some(AcquireAnswer::Queued)), "its place is kept for a repetition");
    cluster.heal(old);
    cluster.wait_for_catch_up().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_reply_is_an_unknown_outcome_and_a_retry_gets_the_grant() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(cluster.leader().await);
    let session_id = open_session(node.service(), 300_000).await;
    node.faults().switches().arm("lock.after-commit", always("drop-reply")).unwrap();
    let lost = node.service().acquire(session_id, AcquireId::new(1), names(&["gate"]), WaitMs::ZERO).await;
    assert_eq!(lost, Err(Reason::OutcomeUnknown.into()));
    node.faults().switches().set("lock.after-commit", None).unwrap();
    token(&acquire_now(node.service(), session_id, 1, "gate").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_on_the_peer_port_are_disconnected() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let cluster = Cluster::start(1).await;
    cluster.leader().await;
    let port: SocketAddr = cluster.members[0].peer_addr.parse().unwrap();
    assert_eq!(port.ip(), Ipv4Addr::LOCALHOST);
    let garbage = [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0xff; 64], &[4, 0, 0, 0, 1], b""];
    futures::future::join_all(garbage.map(async |garbage| {
        let mut stranger = tokio::net::TcpStream::connect(port).await.unwrap();
        stranger.write_all(garbage).await.unwrap();
        let mut heard = Vec::new();
        // An invalid handshake is disconnected at once, and a missing or partial one after a timeout.
        let _ = tokio::time::timeout(DEADLINE, stranger.read_to_end(&mut heard))
            .await
            .expect("it is disconnected");
    }))
    .await;
    cluster.leader_service().await.propose(Command::Expire).await.unwrap();
}
