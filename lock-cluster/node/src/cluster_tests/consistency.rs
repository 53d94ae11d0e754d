//! Replica consistency: all members return the same responses across failovers, restarts and snapshots.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_elect_a_leader_and_apply_the_same_entries() {
    let cluster = Cluster::start(3).await;
    let service = cluster.service(cluster.pin_leader().await);
    let session_id = cluster.open_session(300_000).await;
    let answer = cluster.acquire_now(session_id, 1, "gate").await;
    cluster.wait_for_catch_up().await;
    let leader = service.status().id;
    for (_, node) in cluster.running() {
        let status = node.service().status();
        assert_eq!(status.holders, 1);
        assert_eq!(status.members.len(), 3);
        // After a stall, a member names no leader until the next heartbeat.
        let named = eventually(DEADLINE, "a known leader", async || node.service().status().leader).await;
        assert_eq!(named, leader);
        if status.id != leader {
            let refused = retry_on(&[Reason::NoLeader], || node.service().propose(Command::Expire)).await;
            let refused = refused.unwrap_err();
            let client_url = cluster.members[leader as usize - 1].client_url();
            assert!(
                matches!(&refused.leader, Some(leader) if leader.client_url == client_url),
                "{refused:?}"
            );
        }
    }
    let held = retry_on(TEMPORARY, || service.read(|state| state.lock("gate")?.holder)).await;
    let held = held.unwrap().unwrap();
    assert_eq!(held.fencing_token.get(), token(&answer));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_survive_a_failover_and_a_full_restart() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(300_000).await;
    let first = cluster.acquire_now(session_id, 1, "gate").await;

    let old = cluster.leader().await;
    cluster.stop(old).await;
    let again = cluster.acquire_now(session_id, 1, "gate").await;
    assert_eq!(again, first, "another node gives the same answer");

    for at in 0..3 {
        if at != old {
            cluster.stop(at).await;
        }
    }
    for at in 0..3 {
        cluster.launch(at).await;
    }
    assert_eq!(
        cluster.acquire_now(session_id, 1, "gate").await,
        first,
        "and so do all of them from their disks"
    );
    let next = cluster.acquire_now(session_id, 2, "yard").await;
    assert!(token(&next) > token(&first));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_and_a_new_node_are_given_the_snapshot() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(300_000).await;
    let first = cluster.acquire_now(session_id, 1, "gate").await;
    let leader = cluster.leader().await;
    let (lagging, lost) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.wait_for_catch_up().await;
    cluster.stop(lagging).await;
    // Write far more entries than log compaction keeps.
    for _ in 0..4 * SNAPSHOT_EVERY {
        cluster.propose(Command::Expire).await.unwrap();
    }
    eventually(DEADLINE, "a snapshot", async || {
        (cluster.leader_service().await.status().snapshot_index >= Some(2 * SNAPSHOT_EVERY)).then_some(())
    })
    .await;

    cluster.launch(lagging).await;
    cluster.wait_for_catch_up().await;

    // A disk is lost. A new member with an empty disk replaces it.
    cluster.stop(lost).await;
    cluster.add_voter().await;
    cluster.remove(lost).await.unwrap();
    cluster.wait_for_catch_up().await;

    // Only the two members that were restored from a snapshot remain. They must respond like those that
    // applied the log.
    cluster.stop(leader).await;
    let again = cluster.acquire_now(session_id, 1, "gate").await;
    assert_eq!(again, first, "remembered answers travel in snapshots");
    let repeated = cluster.propose(Command::Release { session_id, acquire_id: AcquireId::new(1) }).await;
    assert_eq!(repeated, Ok(Reply::Released));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_restored_from_a_snapshot_returns_the_same_responses() {
    let mut cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, 300_000).await;
    let held = acquire_now(&service, session_id, 1, "gate").await;
    let refused = acquire_now(&service, session_id, 2, "gate").await;
    acquire_now(&service, session_id, 3, "yard").await;
    let release = |id| Command::Release { session_id, acquire_id: AcquireId::new(id) };
    assert_eq!(service.propose(release(3)).await, Ok(Reply::Released));
    // Write far more entries than log compaction keeps.
    for _ in 0..4 * SNAPSHOT_EVERY {
        service.propose(Command::Expire).await.unwrap();
    }
    let new = cluster.add_voter().await;
    cluster.remove(0).await.unwrap();
    let lead = eventually(DEADLINE, "the new one to lead", async || {
        let service = cluster.service(new);
        (service.status().role == Role::Leader && service.propose(Command::Expire).await.is_ok())
            .then_some(service)
    })
    .await;
    eventually(DEADLINE, "the old one to step down, and to name itself no longer", async || {
        let status = cluster.service(0).status();
        let names_itself = status.leader == Some(status.id);
        (status.role == Role::Removed && !names_itself).then_some(())
    })
    .await;

    assert_eq!(acquire_now(lead, session_id, 1, "gate").await, held);
    assert_eq!(acquire_now(lead, session_id, 2, "gate").await, refused);
    assert_eq!(acquire_now(lead, session_id, 3, "yard").await, AcquireAnswer::Ended(EndReason::Released));
    let names_differ = lead.acquire(session_id, AcquireId::new(1), names(&["yard"]), WaitMs::ZERO).await;
    assert_eq!(names_differ.unwrap_err().reason, Reason::NamesDiffer);
    let next = acquire_now(lead, session_id, 4, "yard").await;
    assert!(token(&next) > token(&held));
}
