//! Tests which cluster a new member joins: the one that its first leader names in the handshake.

use std::path::Path;
use std::time::Duration;

use lock_core::Command;
use testkit::{DEADLINE, eventually, found_within};

use super::{HeldFlushes, cluster_id, identity, listen, start_member, two_members};
use crate::Batching;

/// Longer than an election.
fn observe_for() -> Duration {
    Duration::from_millis(if testkit::is_thorough() { 3_000 } else { 1_500 })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_joins_the_cluster_of_its_first_leader_and_refuses_a_leader_without_a_cluster() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let dir = |index: usize| -> &Path { dirs[index].path() };
    let members = two_members();
    let identities = [identity(dir(0), 1), identity(dir(1), 2)];
    let (first, first_service) = start_member(&members, &identities[0], dir(0), HeldFlushes::default()).await;
    let (second, second_service) =
        start_member(&members, &identities[1], dir(1), HeldFlushes::default()).await;
    let _second_port = listen(&members[1], &identities[1], &second);

    // The first member's identity names no cluster, so the second rejects its vote requests.
    first.found(cluster_id(), &Default::default()).await.unwrap();
    let commit = found_within(observe_for(), async || {
        first_service.propose(Batching::AtOnce, Command::Expire).await.ok()
    });
    assert!(commit.await.is_none(), "member 2 has voted for a member without a cluster id");
    assert_eq!(second.cluster(), None);
    assert_eq!(identities[1].cluster(), None);

    // Once the first member's identity names the cluster, the second joins it and votes.
    identities[0].found(cluster_id()).unwrap();
    eventually(DEADLINE, "member 1 to lead", async || {
        first_service.propose(Batching::AtOnce, Command::Expire).await.ok()
    })
    .await;
    assert!(identities[1].has_joined(cluster_id()), "member 2 has stored the cluster id");

    for (service, consensus) in [(first_service, first), (second_service, second)] {
        service.stop();
        consensus.shutdown().await;
    }
}
