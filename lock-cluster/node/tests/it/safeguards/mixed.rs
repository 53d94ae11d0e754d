//! Two clusters with the same secret, whose addresses were mixed up.
//!
//! The shared secret cannot tell the clusters apart, so their cluster ids must. A [`Fleet`] is a cluster of
//! `lock-node` processes, which the tests address by zero-based index.

use lock_api::AddMember;
use lock_client::{ClusterClient, LockError};

use super::{ADMIN_TOKEN, Fleet};

/// The id of the other cluster's only member. Our own member has id 1.
const FOREIGN_ID: u64 = 2;

/// Slow, because the leader waits 15 seconds for the foreign member. `raft::transport::handshake` tests the
/// rejection itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_member_of_another_cluster_is_rejected_and_both_sides_log_why() {
    let mut ours = Fleet::with_size(1);
    let mut theirs = Fleet::with_size(1);
    theirs.members[0].id = FOREIGN_ID;
    for fleet in [&mut ours, &mut theirs] {
        fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
        fleet.start_all().await;
        fleet.assert_grants().await;
    }

    ours.kill(0).await;
    ours.start_without_member_list(0, &[]);
    ours.until_ready(0).await;

    let admin = |fleet: &Fleet| ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).expect("a client");
    let our_admin = admin(&ours);
    let their_admin = admin(&theirs);
    let before = their_admin.status_of(&theirs.url(0)).await.expect("the node responds").status;
    let our_status = our_admin.status_of(&ours.url(0)).await.expect("the node responds").status;
    let our_id = our_status.cluster_id.expect("a cluster id");
    let their_id = before.cluster_id.expect("a cluster id");
    assert_ne!(our_id, their_id);

    // Try to add their member to our cluster.
    let foreign_member = AddMember {
        id: FOREIGN_ID,
        peer_addr: theirs.members[0].peer_addr.clone(),
        client_addr: theirs.members[0].client_addr.clone(),
        voter: true,
    };
    let result = our_admin.add_member(&foreign_member).await;
    let Err(LockError::Invalid { slug, detail }) = result else {
        panic!("the foreign member was not rejected: {result:?}");
    };
    assert_eq!(slug, "membership-refused");
    assert!(detail.contains("log for the cause"), "{detail}");
    let reason = format!("it belongs to cluster {our_id}, not to {their_id}");
    ours.until_logged(&[0], &reason).await;
    theirs.until_logged(&[0], &reason).await;

    // Their cluster is unaffected.
    let after = their_admin.status_of(&theirs.url(0)).await.expect("the node responds").status;
    assert_eq!(after.term, before.term);
    assert_eq!(after.members.len(), 1);
    assert_eq!(after.cluster_id, Some(their_id));

    our_admin.remove_member(FOREIGN_ID).await.expect("the foreign member is removed");
    for fleet in [&ours, &theirs] {
        fleet.assert_grants().await;
    }
}
