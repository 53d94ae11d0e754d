//! Leadership transfer on graceful shutdown. The simulation tests the deadlines and failing followers.

use lock_api::ClusterStatus;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::HostedNode;

/// With two members, the one that remains cannot win an election. So it leads only after a leadership
/// transfer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hosted_leader_transfers_leadership_before_it_stops() {
    let mut cluster = Cluster::stopped(2);
    cluster.launch(1).await;
    // Without its timer, member 2 begins an election only if the leader asks for one.
    let follower = cluster.node(1).consensus.clone();
    follower.set_campaigning(false);
    let setup = NodeSetup::new(cluster.config(0));
    let founder = HostedNode::start_from(setup, &CancellationToken::new()).await.unwrap();

    // A hosted member shows its status only over HTTP.
    let http = testkit::http_client();
    let url = format!("{}/v1/cluster", cluster.members[0].client_url());
    let term = eventually(DEADLINE, "member 2 to follow member 1", async || {
        let status: ClusterStatus = http.get(&url).send().await.ok()?.json().await.ok()?;
        let has_acknowledged = status.replication.first()?.silent_ms.is_some();
        has_acknowledged.then_some(status.term)
    })
    .await;

    let take_over = async {
        let wait = follower.raft().wait(Some(DEADLINE));
        wait.metrics(|metrics| metrics.current_term > term, "member 2 begins an election").await.unwrap();
        // On a busy machine, the vote request can time out. The election timer retries it.
        follower.set_campaigning(true);
        wait.current_leader(2, "member 2 leads").await.unwrap();
    };
    let (stop_result, ()) = tokio::join!(founder.stop(), take_over);
    stop_result.unwrap();
    cluster.stop(1).await;
}
