//! Which cluster a new member joins.

use std::path::Path;
use std::time::Duration;

use lock_core::Command;
use testkit::{DEADLINE, eventually, found_within};

use super::{a_cluster, identity, listen, member};
use crate::config::Member;

/// Longer than an election.
const OBSERVE_FOR: Duration = Duration::from_millis(if thorough::enabled!() { 3_000 } else { 1_500 });

fn two_members() -> Vec<Member> {
    let ports = testkit::free_ports(4);
    [(1, 0), (2, 2)]
        .map(|(id, at)| Member {
            id,
            peer_addr: format!("127.0.0.1:{}", ports[at]),
            client_addr: format!("127.0.0.1:{}", ports[at + 1]),
        })
        .into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_joins_the_cluster_of_its_first_leader_and_refuses_a_leader_without_a_cluster() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let dir = |at: usize| -> &Path { dirs[at].path() };
    let members = two_members();
    let identities = [identity(dir(0), 1), identity(dir(1), 2)];
    let (first, first_service) = member(&members, &identities[0], dir(0), Default::default()).await;
    let (second, second_service) = member(&members, &identities[1], dir(1), Default::default()).await;
    let _second_port = listen(&members[1], &identities[1], &second);

    // The first member's identity names no cluster, so the second rejects its vote requests.
    first.found(a_cluster(), &Default::default()).await.unwrap();
    let leads = found_within(OBSERVE_FOR, async || first_service.propose(Command::Expire).await.ok());
    assert!(leads.await.is_none(), "the second has voted for it");
    assert_eq!(second.cluster(), None);
    assert_eq!(identities[1].cluster(), None);

    identities[0].found(a_cluster()).unwrap();
    eventually(DEADLINE, "the first leads", async || first_service.propose(Command::Expire).await.ok()).await;
    assert!(identities[1].has_joined(a_cluster()), "written to its disk");
    for (service, consensus) in [(first_service, first), (second_service, second)] {
        service.stop();
        consensus.shutdown().await;
    }
}
