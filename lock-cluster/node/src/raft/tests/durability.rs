//! Nothing is committed before it is durable. The tests hold back log flushes on a member that the quorum
//! needs: a sole member, or a new leader.

use std::io;
use std::time::Duration;

use lock_api::{Reason, Role};
use lock_core::Command;
use testkit::{DEADLINE, eventually};

use super::{HeldFlushes, cluster_id, identity, listen, lone_node, start_member, two_members};
use crate::Batching;
use crate::cluster_tests::retry_on;

/// Long enough for a thousand commits, if they did not wait for the disk.
const OBSERVE_FOR: Duration = Duration::from_millis(300);

/// Makes the log device hold back its flushes from now on.
fn hold_flushes(held: &HeldFlushes) {
    *held.lock().unwrap() = Some(Vec::new());
}

/// Stops holding flushes back, and completes each held one with `result()`.
fn release_flushes(held: &HeldFlushes, result: impl Fn() -> io::Result<()>) {
    let flushes = held.lock().unwrap().take().unwrap();
    for done in flushes {
        done(result());
    }
}

/// Waits until the device holds a flush back, and asserts that the proposal stays pending.
async fn assert_waits_for_flush(proposal: impl Future, held: &HeldFlushes) {
    let observation = async {
        eventually(DEADLINE, "a flush", async || held.lock().unwrap().as_ref()?.first().map(|_| ())).await;
        tokio::time::sleep(OBSERVE_FOR).await;
    };
    tokio::select! {
        biased;
        _ = proposal => panic!("responded before it was durable"),
        () = observation => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_gets_a_response_before_its_flush() {
    let dir = tempfile::tempdir().unwrap();
    let held = HeldFlushes::default();
    let (consensus, service) = lone_node(dir.path(), held.clone()).await;
    eventually(DEADLINE, "the node to lead", async || {
        service.propose(Batching::AtOnce, Command::Expire).await.ok()
    })
    .await;

    let before = service.status();
    hold_flushes(&held);
    let mut proposal = Box::pin(service.propose(Batching::AtOnce, Command::Expire));
    assert_waits_for_flush(&mut proposal, &held).await;
    let while_held = service.status();
    assert!(while_held.last_log_index > before.last_log_index, "the entry is appended");
    assert_eq!(while_held.committed_index, before.last_log_index, "an unflushed entry is not committed");

    release_flushes(&held, || Ok(()));
    proposal.await.unwrap();
    service.stop();
    consensus.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_fails_stops_the_node_and_says_why() {
    let dir = tempfile::tempdir().unwrap();
    let held = HeldFlushes::default();
    let (consensus, service) = lone_node(dir.path(), held.clone()).await;
    eventually(DEADLINE, "the node to lead", async || {
        service.propose(Batching::AtOnce, Command::Expire).await.ok()
    })
    .await;

    hold_flushes(&held);
    let mut proposal = Box::pin(service.propose(Batching::AtOnce, Command::Expire));
    assert_waits_for_flush(&mut proposal, &held).await;
    let disk_full = || io::Error::new(io::ErrorKind::StorageFull, "no space left on device");
    release_flushes(&held, || Err(disk_full()));

    let reason = tokio::time::timeout(DEADLINE, consensus.stopped()).await.expect("Raft stops");
    assert!(reason.contains("no space left"), "{reason}");
    assert!(proposal.await.unwrap_err().reason.outcome_unknown(), "the entry may have reached the disk");
    assert!(service.propose(Batching::AtOnce, Command::Expire).await.is_err());
}

/// A new leader may have unflushed entries from its time as a follower. It must not count itself towards
/// their quorum (as it did in openraft issue 2118).
///
/// To choose the leader, the test closes that member's peer port, so the other member cannot request its
/// vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_does_not_count_its_unflushed_entries_towards_the_quorum() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let members = two_members();
    let identities = [identity(dirs[0].path(), 1), identity(dirs[1].path(), 2)];
    let (first, first_service) =
        start_member(&members, &identities[0], dirs[0].path(), HeldFlushes::default()).await;
    let held = HeldFlushes::default();
    let (second, second_service) = start_member(&members, &identities[1], dirs[1].path(), held.clone()).await;
    let second_port = listen(&members[1], &identities[1], &second);
    identities[0].found(cluster_id()).unwrap();
    first.found(cluster_id(), &Default::default()).await.unwrap();
    eventually(DEADLINE, "member 1 to lead", async || {
        first_service.propose(Batching::AtOnce, Command::Expire).await.ok()
    })
    .await;

    // Create an entry that the second member has appended but not flushed. A quorum needs both members.
    hold_flushes(&held);
    let mut proposal =
        Box::pin(retry_on(&[Reason::NoLeader], || first_service.propose(Batching::AtOnce, Command::Expire)));
    assert_waits_for_flush(&mut proposal, &held).await;
    let unflushed_index = first_service.status().last_log_index;
    eventually(DEADLINE, "member 2 to receive the entry", async || {
        (second_service.status().last_log_index >= unflushed_index).then_some(())
    })
    .await;

    // The first member restarts while the entry is still uncommitted, and votes for the second.
    first_service.stop();
    drop(proposal);
    drop(second_port);
    first.shutdown().await;
    eventually(DEADLINE, "member 2 to be unreachable", async || {
        let connection = tokio::net::TcpStream::connect(&members[1].peer_addr).await;
        connection.is_err().then_some(())
    })
    .await;
    let (first, first_service) =
        start_member(&members, &identities[0], dirs[0].path(), HeldFlushes::default()).await;
    let _first_port = listen(&members[0], &identities[0], &first);
    eventually(DEADLINE, "member 2 to lead, and member 1 to catch up", async || {
        let leader = second_service.status();
        let follower = first_service.status();
        let has_begun_term = leader.role == Role::Leader && leader.last_log_index > unflushed_index;
        let is_replicated = follower.last_log_index == leader.last_log_index;
        (has_begun_term && is_replicated).then_some(())
    })
    .await;

    // Only the first member has the entry on disk, so it must stay uncommitted.
    tokio::time::sleep(OBSERVE_FOR).await;
    assert!(
        second_service.status().committed_index < unflushed_index,
        "committed with one disk of two: {:?}",
        second_service.status()
    );

    release_flushes(&held, || Ok(()));
    eventually(DEADLINE, "the entry to be committed", async || {
        (second_service.status().committed_index > unflushed_index).then_some(())
    })
    .await;

    for (service, consensus) in [(first_service, first), (second_service, second)] {
        service.stop();
        consensus.shutdown().await;
    }
}
