//! A member logs real changes in the cluster, and only those.

use super::*;

const NO_QUORUM: &str = "cannot reach a quorum";

#[tokio::test]
#[ignore = "slow"]
async fn a_member_that_waited_for_the_bootstrap_does_not_report_a_lost_quorum() {
    let mut fleet = Fleet::new();
    fleet.start(0, &[]);
    for id in [2, 3] {
        fleet.until_logged(&[0], &format!("member {id} is unreachable")).await;
    }

    fleet.start_all().await;
    for id in [2, 3] {
        fleet.until_logged(&[0], &format!("member {id} is reachable again")).await;
    }
    assert!(!fleet.log(0).contains(NO_QUORUM), "{}", fleet.log(0));
    assert!(!fleet.log(0).contains("leads-alone"), "{}", fleet.log(0));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_member_with_a_removed_id_and_a_wrong_port_is_logged() {
    let mut fleet = Fleet::new();
    fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    fleet.start_all().await;
    fleet.kill(2).await;
    fleet.until_logged(&[0], "member 3 is unreachable").await;

    let cluster = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).unwrap();
    cluster.remove_member(3).await.unwrap();
    let wrong_addr = format!("127.0.0.1:{}", testkit::free_ports(1)[0]);
    let member = lock_api::AddMember {
        id: 3,
        peer_addr: wrong_addr.clone(),
        client_addr: fleet.members[2].client_addr.clone(),
        voter: false,
    };
    cluster.add_member(&member).await.unwrap();

    fleet.until_logged(&[0], &format!(r#""peer.addr":"{wrong_addr}"#)).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_leader_without_a_quorum_is_not_back() {
    let mut fleet = Fleet::with_size(4);
    fleet.start_all().await;
    let leader = fleet.leader().await;
    let follower = (leader + 1) % 4;
    fleet.kill((leader + 2) % 4).await;
    fleet.kill((leader + 3) % 4).await;
    fleet.until_logged(&[follower], NO_QUORUM).await;

    // The stalled leader pauses and resumes its heartbeats.
    for has_leader in [false, true, false] {
        eventually(DEADLINE, "the heartbeats to pause or resume", async || {
            (fleet.status(follower).await.leader.is_some() == has_leader).then_some(())
        })
        .await;
    }
    let log = fleet.log(follower);
    let (_, outage) = log.rsplit_once(NO_QUORUM).unwrap();
    assert!(!outage.contains("the leader is back"), "{outage}");
}
