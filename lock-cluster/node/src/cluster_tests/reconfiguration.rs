//! Membership changes with failed, slow, removed and moved members.

use super::*;

/// Requests the change from this leader. Retries on `NoLeader`, which can briefly follow a machine stall.
async fn change_members_retrying(leader: LockService, voters: BTreeSet<u64>) -> Result<(), Problem> {
    retry_on(&[Reason::NoLeader], || leader.change_members(voters.clone())).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_whose_leader_died_half_way_is_finished_by_the_next_one() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    // Removing two voters takes two entries. The voter that stays is stopped, so the change cannot get beyond
    // the first.
    let (next, stopped) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.stop(stopped).await;
    let stays = BTreeSet::from([stopped as u64 + 1]);
    let changing = tokio::spawn(change_members_retrying(cluster.service(leader).clone(), stays.clone()));
    eventually(DEADLINE, "the next leader to have the first entry", async || {
        cluster.service(next).status().changing_members.then_some(())
    })
    .await;
    changing.abort();
    cluster.stop(leader).await;
    cluster.allow_elections();
    cluster.launch(stopped).await;

    eventually(DEADLINE, "a leader that has finished the change", async || {
        let mut running = cluster.running().map(|(_, node)| node.service().status());
        running
            .any(|status| {
                let voters = status.members.iter().filter(|member| member.voter);
                let voters: BTreeSet<u64> = voters.map(|member| member.id).collect();
                status.role == Role::Leader && !status.changing_members && voters == stays
            })
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_has_just_died_is_not_counted_on_when_another_is_removed() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let (dead, alive) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.stop(dead).await;
    // The dead member responded so recently that the leader has not noticed its failure.
    let why = eventually(DEADLINE, "a refusal by a leader that has its majority", async || {
        let removed = cluster.remove(alive).await;
        let Err(Problem { reason: Reason::MembershipRefused, detail: why, .. }) = removed else {
            panic!("it was counted on: {removed:?}");
        };
        // Right after a stall, no member has responded, and the leader reports that instead.
        (!why.starts_with("a membership change needs a quorum")).then_some(why)
    })
    .await;
    assert!(why.contains("would lose its quorum"), "{why}");
    cluster.propose(Command::Expire).await.expect("two of three are enough");
    cluster.remove(dead).await.expect("the dead one can go");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_waits_for_a_dead_voter_says_so_and_is_finished_when_it_is_back() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let service = cluster.service(leader).clone();
    let (dead, leaves) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.stop(dead).await;
    // `change_members` skips the liveness check, as if the member had failed right after passing it.
    let stay = BTreeSet::from([leader as u64 + 1, dead as u64 + 1]);
    let changing = tokio::spawn(change_members_retrying(service.clone(), stay.clone()));
    eventually(DEADLINE, "the change to begin", async || service.status().changing_members.then_some(()))
        .await;
    changing.abort();
    // Right after a stall, the error also names the running voter.
    let only_the_dead = format!("[{}] are not responding", dead + 1);
    eventually(DEADLINE, &only_the_dead, async || {
        let problem = service.remove_member(leaves as u64 + 1).await.err()?;
        (problem.reason == Reason::MembershipPending && problem.detail.contains(&only_the_dead)).then_some(())
    })
    .await;

    cluster.allow_elections();
    cluster.launch(dead).await;
    eventually(DEADLINE, "the change to be finished", async || {
        let mut running = cluster.running().map(|(_, node)| node.service().status());
        running
            .any(|status| {
                let voters = status.members.iter().filter(|member| member.voter);
                let voters: BTreeSet<u64> = voters.map(|member| member.id).collect();
                status.role == Role::Leader && !status.changing_members && voters == stay
            })
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_learns_of_it_and_grants_nothing() {
    let mut cluster = Cluster::start(3).await;
    cluster.add_voter().await;
    let leader = cluster.pin_leader().await;
    let lead = cluster.service(leader);
    let voter = (leader + 1) % 4;
    let other = (leader + 3) % 4;
    let session_id = cluster.open_session(300_000).await;
    let term = lead.status().term;
    for at in [voter, other] {
        // The leader stops replicating to a removed member, so that member may never receive this entry.
        cluster.remove(at).await.unwrap();
        // It may ask for votes, but that must not disturb the leader.
        cluster.node(at).consensus.set_campaigning(true);
    }
    for at in [voter, other] {
        let service = cluster.service(at);
        eventually(DEADLINE, "it to know that it was removed", async || {
            (service.status().role == Role::Removed).then_some(())
        })
        .await;
        let acquired = service.acquire(session_id, AcquireId::new(1), names(&["gate"]), WaitMs::ZERO).await;
        assert!(
            matches!(
                &acquired,
                Err(problem) if matches!(problem.reason, Reason::NotLeader | Reason::NoLeader)
            ),
            "{acquired:?}"
        );
    }
    assert_eq!(lead.status().term, term, "the leader is still the same");

    // A removed member can rejoin with the same disk.
    cluster.node(voter).consensus.set_campaigning(false);
    cluster.add(voter).await.unwrap();
    cluster.promote(voter).await.unwrap();
    eventually(DEADLINE, "it to follow again", async || {
        (cluster.service(voter).status().role == Role::Follower).then_some(())
    })
    .await;
}

/// Adds a learner, slows it down with a fault, and returns why it does not become a voter.
async fn refusal_of_a_slow_learner(point: &str, effect: &str) -> String {
    let mut cluster = Cluster::start(1).await;
    let learner = cluster.add_learner().await;
    cluster.wait_for_catch_up().await;
    // `raft.round-trip` takes effect on the calling member, which is the leader.
    let faults = cluster.node(if point == "raft.append" { learner } else { 0 }).faults().switches();
    faults.arm(point, always(effect)).unwrap();
    let leader = cluster.service(0);
    eventually(DEADLINE, "the round trip", async || {
        let measured = *leader.round_trips().get(&2)?;
        (point == "raft.append" || measured > Duration::from_millis(500)).then_some(())
    })
    .await;
    let problem = leader.promote(2).await.expect_err("it is too slow");
    assert_eq!(problem.reason, Reason::MembershipRefused, "{problem}");

    faults.set(point, None).unwrap();
    leader.promote(2).await.expect("it is fast again");
    problem.detail
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_is_too_far_away_or_has_too_slow_a_disk_does_not_become_a_voter() {
    let (far, slow_disk) = tokio::join!(
        refusal_of_a_slow_learner("raft.round-trip", "delay=600ms"),
        refusal_of_a_slow_learner("raft.append", "delay=1200ms"),
    );
    assert!(far.contains("a round trip to it took"), "{far}");
    assert!(far.contains("--max-round-trip"), "{far}");
    assert!(slow_disk.contains("ms to store an entry"), "{slow_disk}");
    assert!(slow_disk.contains("--max-round-trip"), "{slow_disk}");
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_majority_says_that_a_removal_needs_one() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.stop(one).await;
    cluster.stop(other).await;
    let problem = cluster.service(leader).remove_member(one as u64 + 1).await.unwrap_err();
    assert!(problem.detail.contains("too few voters responded in time"), "{problem}");
}

/// Gives a member new ports, from its next start.
fn move_away(cluster: &mut Cluster, at: usize) {
    let ports = free_ports(2);
    cluster.members[at].peer_addr = format!("127.0.0.1:{}", ports[0]);
    cluster.members[at].client_addr = format!("127.0.0.1:{}", ports[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_added_again_at_another_address_is_reached_there() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let moved = (leader + 1) % 3;
    let id = moved as u64 + 1;
    cluster.wait_for_catch_up().await;
    cluster.stop(moved).await;
    cluster.remove(moved).await.unwrap();
    cluster.dirs[moved] = tempfile::tempdir().unwrap();
    move_away(&mut cluster, moved);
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
    for at in 0..3 {
        cluster.stop(at).await;
        move_away(&mut cluster, at);
    }
    for at in 0..3 {
        cluster.launch(at).await;
    }
    cluster.wait_for_catch_up().await;
}
