//! Membership changes with failed, slow, removed and moved members.

use std::assert_matches;

use super::*;

/// Requests the change from this leader. Retries on `NoLeader`, which can briefly follow a machine stall.
async fn change_members_retrying(leader: LockService, voters: BTreeSet<u64>) -> Result<(), Problem> {
    retry_on(&[Reason::NoLeader], || leader.change_members(voters.clone())).await
}

/// Waits until a leader has finished changing the voters to `expected`.
async fn wait_for_voters(cluster: &Cluster, expected: &BTreeSet<u64>) {
    let has_finished = |node: &Node| {
        let status = node.service().status();
        let voters = status.members.iter().filter(|member| member.voter);
        let voter_ids: BTreeSet<u64> = voters.map(|member| member.id).collect();
        status.role == Role::Leader && !status.changing_members && voter_ids == *expected
    };
    eventually(DEADLINE, "a leader that has finished the change", async || {
        cluster.running().any(|(_, node)| has_finished(node)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_whose_leader_died_half_way_is_finished_by_the_next_one() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;

    // Removing two voters takes two entries. The voter that stays is stopped, so the change cannot get beyond
    // the first.
    let next_leader = (leader + 1) % 3;
    let stopped = (leader + 2) % 3;
    cluster.stop(stopped).await;
    let new_voters = BTreeSet::from([member_id(stopped)]);
    let change_task =
        tokio::spawn(change_members_retrying(cluster.service(leader).clone(), new_voters.clone()));
    eventually(DEADLINE, "the next leader to have the first entry", async || {
        cluster.service(next_leader).status().changing_members.then_some(())
    })
    .await;

    // The leader dies, and the stopped voter returns.
    change_task.abort();
    cluster.stop(leader).await;
    cluster.allow_elections();
    cluster.launch(stopped).await;

    wait_for_voters(&cluster, &new_voters).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_right_after_an_election_is_not_refused_but_can_be_retried() {
    let cluster = Cluster::start(2).await;
    cluster.wait_for_catch_up().await;
    // When this member becomes the leader, the other one acknowledges it long before its first commit.
    cluster.node(1).faults().switches().arm("raft.append", always("delay=300ms")).unwrap();

    let voters: BTreeSet<u64> = (0..2).map(member_id).collect();
    eventually(DEADLINE, "a change that arrives before a new leader's first commit", async || {
        for (index, node) in cluster.running() {
            let Err(problem) = node.service().change_members(voters.clone()).await else {
                // This leader is established, so provoke another election.
                let successor = member_id(1 - index);
                node.consensus.raft().trigger().transfer_leader(successor).await.unwrap();
                continue;
            };
            assert!(RETRYABLE.contains(&problem.reason), "{problem}");
            if problem.detail.contains("the new leader has not committed an entry yet") {
                return Some(());
            }
        }
        None
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_has_just_died_is_not_counted_on_when_another_is_removed() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let dead = (leader + 1) % 3;
    let alive = (leader + 2) % 3;
    cluster.stop(dead).await;

    // The dead member responded so recently that the leader has not noticed its failure.
    let detail = eventually(DEADLINE, "a refusal by a leader that has its majority", async || {
        let result = cluster.remove(alive).await;
        let Err(Problem { reason: Reason::MembershipRefused, detail, .. }) = result else {
            panic!("the dead voter was counted towards the quorum: {result:?}");
        };
        // Right after a stall, no member has responded, and the leader reports that instead.
        (!detail.starts_with("a membership change needs a quorum")).then_some(detail)
    })
    .await;
    assert!(detail.contains("would lose its quorum"), "{detail}");

    cluster.propose(Command::Expire).await.expect("two of three are enough");
    cluster.remove(dead).await.expect("the dead member can be removed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_waits_for_a_dead_voter_says_so_and_is_finished_when_it_is_back() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let service = cluster.service(leader).clone();
    let dead = (leader + 1) % 3;
    let leaving = (leader + 2) % 3;
    cluster.stop(dead).await;

    // `change_members` skips the liveness check, as if the member had failed right after passing it.
    let new_voters = BTreeSet::from([member_id(leader), member_id(dead)]);
    let change_task = tokio::spawn(change_members_retrying(service.clone(), new_voters.clone()));
    eventually(DEADLINE, "the change to begin", async || service.status().changing_members.then_some(()))
        .await;
    change_task.abort();

    // Right after a stall, the error also names the running voter.
    let expected_detail = format!("[{}] are not responding", member_id(dead));
    eventually(DEADLINE, &expected_detail, async || {
        let problem = service.remove_member(member_id(leaving)).await.err()?;
        (problem.reason == Reason::MembershipPending && problem.detail.contains(&expected_detail))
            .then_some(())
    })
    .await;

    cluster.allow_elections();
    cluster.launch(dead).await;
    wait_for_voters(&cluster, &new_voters).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_learns_of_it_and_grants_nothing() {
    let mut cluster = Cluster::start(3).await;
    cluster.add_voter().await;
    let leader = cluster.pin_leader().await;
    let leader_service = cluster.service(leader);
    let rejoining = (leader + 1) % 4;
    let other = (leader + 3) % 4;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    let term = leader_service.status().term;

    for index in [rejoining, other] {
        // The leader stops replicating to a removed member, so that member may never receive this entry.
        cluster.remove(index).await.unwrap();
        // It may ask for votes, but that must not disturb the leader.
        cluster.node(index).consensus.set_campaigning(true);
    }
    for index in [rejoining, other] {
        let service = cluster.service(index);
        eventually(DEADLINE, "the member to learn of its removal", async || {
            (service.status().role == Role::Removed).then_some(())
        })
        .await;
        let result = service
            .acquire(Batching::AtOnce, session_id, AcquireId::new(1), names(&["gate"]), WaitMs::ZERO)
            .await;
        let problem = result.unwrap_err();
        assert_matches!(problem.reason, Reason::NotLeader | Reason::NoLeader, "{problem:?}");
    }
    assert_eq!(leader_service.status().term, term, "the leader is still the same");

    // A removed member can rejoin with the same disk.
    cluster.node(rejoining).consensus.set_campaigning(false);
    cluster.add(rejoining).await.unwrap();
    cluster.promote(rejoining).await.unwrap();
    eventually(DEADLINE, "the rejoined member to follow the leader", async || {
        (cluster.service(rejoining).status().role == Role::Follower).then_some(())
    })
    .await;
}

/// What makes a learner slow.
#[derive(Clone, Copy, PartialEq)]
enum Bottleneck {
    Network,
    Disk,
}

/// Adds a learner, slows it down with a fault, and returns why it does not become a voter.
async fn refusal_of_a_slow_learner(bottleneck: Bottleneck, effect: &str) -> String {
    let mut cluster = Cluster::start(1).await;
    let learner = cluster.add_learner().await;
    cluster.wait_for_catch_up().await;

    let (node, point) = match bottleneck {
        // This fault takes effect on the calling member, which is the leader.
        Bottleneck::Network => (cluster.node(0), "raft.round-trip"),
        Bottleneck::Disk => (cluster.node(learner), "raft.append"),
    };
    let faults = node.faults().switches();
    faults.arm(point, always(effect)).unwrap();
    let leader = cluster.service(0);
    eventually(DEADLINE, "the round trip", async || {
        let round_trip = *leader.round_trips().get(&member_id(learner))?;
        (bottleneck == Bottleneck::Disk || round_trip > Duration::from_millis(500)).then_some(())
    })
    .await;

    let problem = leader.promote(member_id(learner)).await.expect_err("a slow learner is refused");
    assert_eq!(problem.reason, Reason::MembershipRefused, "{problem}");

    faults.set(point, None).unwrap();
    leader.promote(member_id(learner)).await.expect("the learner is promoted once the delay is gone");
    problem.detail
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_learner_that_is_too_far_away_or_has_too_slow_a_disk_does_not_become_a_voter() {
    let (slow_network, slow_disk) = tokio::join!(
        refusal_of_a_slow_learner(Bottleneck::Network, "delay=600ms"),
        refusal_of_a_slow_learner(Bottleneck::Disk, "delay=1200ms"),
    );
    assert!(slow_network.contains("a round trip to it took"), "{slow_network}");
    assert!(slow_network.contains("--max-round-trip"), "{slow_network}");
    assert!(slow_disk.contains("ms to store an entry"), "{slow_disk}");
    assert!(slow_disk.contains("--max-round-trip"), "{slow_disk}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leader_without_a_majority_says_that_a_removal_needs_one() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    cluster.stop(follower).await;
    cluster.stop(other).await;

    let problem = cluster.service(leader).remove_member(member_id(follower)).await.unwrap_err();
    assert!(problem.detail.contains("too few voters responded in time"), "{problem}");
}

/// Gives a member new ports, from its next start.
fn assign_new_ports(cluster: &mut Cluster, index: usize) {
    cluster.members[index] = member_on_free_ports(member_id(index));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_added_again_at_another_address_is_reached_there() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let moved = (leader + 1) % 3;
    let id = member_id(moved);
    cluster.wait_for_catch_up().await;

    cluster.stop(moved).await;
    cluster.remove(moved).await.unwrap();
    cluster.wipe_disk(moved);
    assign_new_ports(&mut cluster, moved);
    cluster.launch(moved).await;
    // The others were started with the old address.
    cluster.add(moved).await.unwrap();
    cluster.promote(moved).await.unwrap();

    let members = cluster.leader_service().await.status().members;
    let listed = members.into_iter().find(|member| member.id == id).unwrap();
    assert_eq!(listed.peer_addr, cluster.members[moved].peer_addr);
    cluster.wait_for_catch_up().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_whose_members_have_all_moved_elects_a_leader() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_for_catch_up().await;
    for index in 0..3 {
        cluster.stop(index).await;
        assign_new_ports(&mut cluster, index);
    }
    for index in 0..3 {
        cluster.launch(index).await;
    }
    cluster.wait_for_catch_up().await;
}
