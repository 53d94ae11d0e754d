//! A leader that is asked to stop.

use testkit::found_within;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::HostedNode;

/// With two members, the one that remains cannot win an election. So it leads only after a hand-over.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hosted_leader_hands_over_before_it_stops() {
    // On a busy machine, a hand-over can miss its deadline, or member 2 can be elected first.
    eventually(2 * SOON, "a hand-over", async || {
        let mut cluster = Cluster::stopped(2);
        cluster.launch(1).await;
        let founder = HostedNode::start(cluster.config(0), &CancellationToken::new()).await.unwrap();
        let status = || cluster.service(1).status();
        let first = eventually(SOON, "a leader", async || status().applied_index.and(status().leader)).await;

        founder.stop().await.unwrap();
        let second =
            found_within(Duration::from_secs(1), async || status().leader.filter(|id| *id == 2)).await;
        cluster.stop(1).await;
        second.filter(|_| first == 1)
    })
    .await;
}
