//! Replica consistency: all members return the same responses across failovers, restarts and snapshots.

use std::assert_matches;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_elect_a_leader_and_apply_the_same_entries() {
    let cluster = Cluster::start(3).await;
    let service = cluster.service(cluster.pin_leader().await);
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    let grant = cluster.acquire_now(session_id, 1, "gate").await;
    cluster.wait_for_catch_up().await;

    let leader_id = service.status().id;
    for (_, node) in cluster.running() {
        let status = node.service().status();
        assert_eq!(status.holders, 1);
        assert_eq!(status.members.len(), 3);
        // After a stall, a member names no leader until the next heartbeat.
        let known_leader =
            eventually(DEADLINE, "a known leader", async || node.service().status().leader).await;
        assert_eq!(known_leader, leader_id);
        if status.id != leader_id {
            // A follower redirects to the leader.
            let result =
                retry_on(&[Reason::NoLeader], || node.service().propose(Batching::AtOnce, Command::Expire))
                    .await;
            let problem = result.unwrap_err();
            let client_url = cluster.members[leader_id as usize - 1].client_url();
            assert_matches!(&problem.leader, Some(leader) if leader.client_url == client_url,
                "{problem:?}"
            );
        }
    }

    let holder = retry_on(RETRYABLE, || service.read(|state| state.lock("gate")?.holder)).await;
    let holder = holder.unwrap().unwrap();
    assert_eq!(holder.fencing_token.get(), token(&grant));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_survive_a_failover_and_a_full_restart() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    let first_grant = cluster.acquire_now(session_id, 1, "gate").await;

    // Failover.
    let old_leader = cluster.leader().await;
    cluster.stop(old_leader).await;
    let retry = cluster.acquire_now(session_id, 1, "gate").await;
    assert_eq!(retry, first_grant, "another node gives the same response");

    // Full restart.
    for index in 0..3 {
        if index != old_leader {
            cluster.stop(index).await;
        }
    }
    for index in 0..3 {
        cluster.launch(index).await;
    }
    assert_eq!(
        cluster.acquire_now(session_id, 1, "gate").await,
        first_grant,
        "the response is the same after all nodes restart"
    );
    let next_grant = cluster.acquire_now(session_id, 2, "yard").await;
    assert!(token(&next_grant) > token(&first_grant));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_and_a_new_node_are_given_the_snapshot() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    let first_grant = cluster.acquire_now(session_id, 1, "gate").await;
    let leader = cluster.leader().await;
    let lagging = (leader + 1) % 3;
    let lost = (leader + 2) % 3;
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
    let retry = cluster.acquire_now(session_id, 1, "gate").await;
    assert_eq!(retry, first_grant, "remembered responses travel in snapshots");
    let release_reply = cluster.propose(Command::Release { session_id, acquire_id: AcquireId::new(1) }).await;
    assert_eq!(release_reply, Ok(Reply::Released));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_restored_from_a_snapshot_returns_the_same_responses() {
    let mut cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await.clone();
    let session_id = open_session(&service, LONG_TTL_MS).await;

    // Produce three kinds of stored response: granted, rejected and released.
    let grant = acquire_now(&service, session_id, 1, "gate").await;
    let rejection = acquire_now(&service, session_id, 2, "gate").await;
    acquire_now(&service, session_id, 3, "yard").await;
    let release = |id| Command::Release { session_id, acquire_id: AcquireId::new(id) };
    assert_eq!(service.propose(Batching::AtOnce, release(3)).await, Ok(Reply::Released));
    // Write far more entries than log compaction keeps.
    for _ in 0..4 * SNAPSHOT_EVERY {
        service.propose(Batching::AtOnce, Command::Expire).await.unwrap();
    }

    // A new member receives the snapshot, and becomes the only voter.
    let added = cluster.add_voter().await;
    cluster.remove(0).await.unwrap();
    let new_leader = eventually(DEADLINE, "the new member to lead", async || {
        let service = cluster.service(added);
        (service.status().role == Role::Leader
            && service.propose(Batching::AtOnce, Command::Expire).await.is_ok())
        .then_some(service)
    })
    .await;
    eventually(DEADLINE, "the old leader to stop reporting itself as leader", async || {
        let status = cluster.service(0).status();
        let names_itself = status.leader == Some(status.id);
        (status.role == Role::Removed && !names_itself).then_some(())
    })
    .await;

    // Each retry gets the stored response.
    assert_eq!(acquire_now(new_leader, session_id, 1, "gate").await, grant);
    assert_eq!(acquire_now(new_leader, session_id, 2, "gate").await, rejection);
    assert_eq!(
        acquire_now(new_leader, session_id, 3, "yard").await,
        AcquireStatus::Ended(EndReason::Released)
    );
    let names_differ = new_leader
        .acquire(Batching::AtOnce, session_id, AcquireId::new(1), names(&["yard"]), WaitMs::ZERO)
        .await;
    assert_eq!(names_differ.unwrap_err().reason, Reason::NamesDiffer);
    let next_grant = acquire_now(new_leader, session_id, 4, "yard").await;
    assert!(token(&next_grant) > token(&grant));
}
