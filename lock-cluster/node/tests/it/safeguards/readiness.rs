//! A restarted member's readiness, redirects and warnings must not rely on stale stored data.
//!
//! A [`Fleet`] is a cluster of `lock-node` processes, which the tests address by zero-based index.

use lock_client::{ClientConfig, ClusterClient, LockClient};
use serde_json::Value;
use testkit::{DEADLINE, eventually, lock_members};

use super::Fleet;

/// Returns the status and the JSON body, or `None` if the node sends no such response.
async fn get(url: String) -> Option<(u16, Value)> {
    let response = testkit::http_client().get(url).send().await.ok()?;
    Some((response.status().as_u16(), response.json().await.ok()?))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_starts_alone_is_never_ready() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let follower = (fleet.leader().await + 1) % 3;
    fleet.assert_grants().await;
    fleet.kill_all().await;

    fleet.start(follower, &[]);
    let (status, body) =
        eventually(DEADLINE, "a response", async || get(fleet.url(follower) + "/readyz").await).await;
    assert_eq!(status, 503, "{body}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_send_clients_to_the_new_address_of_the_leader() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    fleet.kill_all().await;

    // Each member gets only its own new address, so the others must learn it from that member.
    let old_members = fleet.members.clone();
    let mut new_members = fleet.members.clone();
    for (at, moved) in lock_members(3).into_iter().enumerate() {
        new_members[at].client_addr = moved.client_addr;
        fleet.members.clone_from(&old_members);
        fleet.members[at] = new_members[at].clone();
        fleet.start(at, &[]);
    }
    fleet.members = new_members;

    let cluster_client = ClusterClient::new(fleet.client_config(None)).expect("a client");
    for at in 0..3 {
        // A member trusts an announced address only on a connection that it opened, and an election can
        // finish before that.
        eventually(DEADLINE, "its calls to both other members", async || {
            let status = cluster_client.status_of(&fleet.url(at)).await.ok()?;
            (status.round_trips.len() == 2).then_some(())
        })
        .await;

        let leader_url = eventually(DEADLINE, "a response that needs a leader", async || {
            match get(fleet.url(at) + "/v1/locks/a").await? {
                // A follower redirects to the leader.
                (421, body) => body["leader"]["client_url"].as_str().map(str::to_owned),
                // No leader is available yet.
                (503, _) => None,
                // This member has served the request, so it is the leader.
                _ => Some(fleet.url(at)),
            }
        })
        .await;
        assert!(fleet.urls().contains(&leader_url), "member {at} names an old address");

        eventually(DEADLINE, "the new addresses in the list of members", async || {
            let (_, cluster) = get(fleet.url(at) + "/v1/cluster").await?;
            let listed = cluster["members"].as_array()?.iter().map(|member| &member["client_url"]);
            listed.eq(&fleet.urls()).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lags_does_not_warn_of_lost_fencing_tokens() {
    const LAGGING: usize = 2;
    const WARNING: &str = "a client has seen higher fencing tokens";
    let mut fleet = Fleet::new();
    fleet.start_all().await;

    // One member misses the grant of token 1, and then restarts alone.
    fleet.kill(LAGGING).await;
    fleet.assert_grants().await;
    fleet.kill_all().await;
    fleet.start(LAGGING, &[]);

    // A client reports that token as its floor. The member has not seen it, but the cluster has not lost it.
    let url = format!("{}/v1/sessions/{}", fleet.url(LAGGING), uuid::Uuid::now_v7());
    let body = serde_json::json!({ "ttl_ms": 5000, "token_floor": 1 });
    let open_session = async || testkit::http_client().put(&url).json(&body).send().await.ok();
    assert_eq!(eventually(DEADLINE, "a response", open_session).await.status(), 503);
    fleet.start_all().await;
    fleet.assert_grants().await;
    assert!(!fleet.log(LAGGING).contains(WARNING), "{}", fleet.log(LAGGING));

    // A floor above every token that was granted does cause the warning.
    let client = LockClient::connect(ClientConfig { token_floor: 100, ..fleet.client_config(None) }).await;
    client.expect("a client").check(DEADLINE).await.expect("a session");
    fleet.until_logged(&[0, 1, 2], WARNING).await;
}
