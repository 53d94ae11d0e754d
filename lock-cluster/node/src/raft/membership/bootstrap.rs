//! Bootstraps a new cluster, and then keeps checking this member's place in it.
//!
//! * **Bootstrap needs all configured members** (decision 0021). The one with the lowest id queries the
//!   others, and initializes the cluster once each has reported that it has none. If one has a cluster, this
//!   member has lost its disk or was never added, and waits to be added. A sole configured member first waits
//!   for a leader to connect, because its cluster may have grown before its disk was lost.
//! * **A removed member must ask.** The leader stops replicating to a member when it appends the removal, so
//!   that member may never receive the entry. A member without a leader therefore queries all peers that it
//!   knows. If it has lost its disk, their handshakes reject it.
//! * **A leader records** its peers' disk ids and address changes in the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::raft::consensus::Consensus;
use crate::raft::ids::{ClusterId, DiskId};
use crate::raft::storage::identity::Identity;
use crate::raft::transport::{PeerNetwork, Peers};
use crate::runtime::Tokio;

/// How often the bootstrapping member queries the others.
const QUERY_EVERY: Duration = Duration::from_millis(100);
/// How long a sole configured member waits for a leader, which would dial it ten times a second.
const LEADER_WAIT: Duration = Duration::from_millis(500);
/// That wait if the leader may be on another machine: one failed attempt and a new connection.
const FAR_LEADER_WAIT: Duration = Duration::from_secs(2);
/// How often the bootstrapping member logs whom it is waiting for.
const LOG_EVERY: Duration = Duration::from_secs(5);
/// How often a member logs that it is waiting for its first leader. Distant members need less time to
/// bootstrap.
const FIRST_LEADER_WAIT: Duration = Duration::from_secs(15);
/// How often a member checks whether to query its peers, or to record a disk id or an address.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long a member waits for a leader before it queries its peers. Longer than an election.
const SILENCE: Duration = Duration::from_secs(3);

/// The background task for these duties.
pub(crate) struct Bootstrap {
    pub(crate) network: PeerNetwork,
    pub(crate) consensus: Consensus<Tokio>,
    pub(crate) identity: Arc<Identity>,
    pub(crate) peers: Arc<Peers>,
    /// Whether this member was started with `--bootstrap`.
    pub(crate) bootstrap: bool,
    /// Whether only this machine can reach the peer port.
    pub(crate) is_on_loopback: bool,
}

impl Bootstrap {
    /// Runs until `closing` is cancelled.
    pub(crate) async fn run(self, closing: CancellationToken) {
        let _ = closing.run_until_cancelled(self.work()).await;
    }

    async fn work(self) {
        let may_found = self.bootstrap && self.identity.cluster().is_none();
        if may_found && matches!(self.consensus.may_found().await, Ok(true)) {
            self.bootstrap_or_wait().await;
        }
        // Query at once the first time: a member that has lost its disk must halt before it does anything
        // else.
        let mut has_asked = false;
        let mut has_warned = false;
        let mut logged = Instant::now();
        loop {
            if !has_warned && self.could_bootstrap_second_cluster() {
                has_warned = true;
                tracing::warn!(
                    "the cluster has grown, but this member has --bootstrap and lists only itself. With an \
                     empty data directory it would create a second cluster, and a lock could have two \
                     holders. From now on, start it without --bootstrap, or with all members in --member"
                );
            }
            if self.consensus.leader_term().is_ok() {
                let mut disks = self.peers.disks();
                let me = self.identity.peer_id();
                disks.insert(me.member, me.disk);
                self.consensus.record_addresses().await;
                self.consensus.record_disks(&disks).await;
            } else if !has_asked || self.peers.silence() > self.consensus.timing.scale(SILENCE) {
                has_asked = true;
                self.query_peers().await;
            }
            if logged.elapsed() >= self.consensus.timing.scale(FIRST_LEADER_WAIT)
                && self.waits_for_leader().await
            {
                logged = Instant::now();
                tracing::warn!(
                    cluster.id = self.identity.cluster().map(tracing::field::display),
                    "this process has nothing of the cluster's log, and waits for its leader. If it is a new \
                     member, add it (lockctl members add). Otherwise, check that the other members run, and \
                     read their logs"
                );
            }
            sleep(CHECK_EVERY).await;
        }
    }

    /// Whether this configuration would bootstrap a second cluster if the disk were lost.
    fn could_bootstrap_second_cluster(&self) -> bool {
        self.bootstrap && self.consensus.configured.len() == 1 && !self.consensus.peers().is_empty()
    }

    /// Whether this member was to bootstrap a cluster, but one already exists.
    async fn waits_for_leader(&self) -> bool {
        self.bootstrap
            && self.consensus.membership_position().is_none()
            && (self.identity.cluster().is_some() || matches!(self.consensus.may_found().await, Ok(true)))
    }

    /// Bootstraps the cluster once all peers have responded. Returns early if a cluster exists.
    async fn bootstrap_or_wait(&self) {
        let began = Instant::now();
        let mut logged = began;
        let others = self.consensus.peers();
        let leader_wait =
            self.consensus.timing.scale(if self.is_on_loopback { LEADER_WAIT } else { FAR_LEADER_WAIT });
        loop {
            let answers = self.query_peers().await;
            if answers.values().any(|(_, has_cluster)| *has_cluster) || self.peers.had_leader() {
                return;
            }
            let missing: Vec<u64> = others.keys().filter(|id| !answers.contains_key(id)).copied().collect();
            if missing.is_empty() && (!others.is_empty() || began.elapsed() >= leader_wait) {
                let disks = answers.into_iter().map(|(id, (disk, _))| (id, disk)).collect();
                if let Err(error) = self.found(disks).await {
                    tracing::error!(%error, "cluster bootstrap failed");
                }
                return;
            }
            if logged.elapsed() >= LOG_EVERY {
                logged = Instant::now();
                tracing::warn!(
                    ?missing,
                    "bootstrap is waiting for all members to respond. Check that the missing ones are \
                     running, and that this member can reach their addresses in --member"
                );
            }
            sleep(QUERY_EVERY).await;
        }
    }

    async fn found(&self, mut disks: BTreeMap<u64, DiskId>) -> anyhow::Result<()> {
        let identity = self.identity.clone();
        disks.insert(identity.peer_id().member, identity.peer_id().disk);
        let cluster = ClusterId::new();
        identity.found(cluster)?;
        self.consensus.found(cluster, &disks).await?;
        tokio::task::spawn_blocking(move || identity.join(cluster)).await??;
        self.consensus.campaign().await;
        Ok(())
    }

    /// Queries all peers. Returns each responder's disk id, and whether it belongs to a cluster.
    async fn query_peers(&self) -> BTreeMap<u64, (DiskId, bool)> {
        let membership = self.consensus.membership_position();
        let asking = self.consensus.peers().into_iter().map(|(id, node)| async move {
            let (disk, status) = self.network.query_status(id, &node, membership).await?;
            if let Some(by) = status.removed {
                self.consensus.learn_removal(by);
            }
            Some((id, (disk, status.has_cluster)))
        });
        join_all(asking).await.into_iter().flatten().collect()
    }
}
