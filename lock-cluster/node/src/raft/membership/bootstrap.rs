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
const QUERY_INTERVAL: Duration = Duration::from_millis(100);
/// How long a sole configured member waits for a leader, which would dial it ten times a second.
const LOCAL_LEADER_WAIT: Duration = Duration::from_millis(500);
/// That wait if the leader may be on another machine: one failed attempt and a new connection.
const REMOTE_LEADER_WAIT: Duration = Duration::from_secs(2);
/// How often the bootstrapping member logs whom it is waiting for.
const MISSING_PEERS_LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How often a member logs that it is waiting for its first leader. Even distant members bootstrap in less
/// time.
const NO_LEADER_LOG_INTERVAL: Duration = Duration::from_secs(15);
/// How often a member checks whether to query its peers, or to record a disk id or an address.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a member waits for a leader before it queries its peers. Longer than an election.
const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

/// The background task that bootstraps the cluster, detects this member's removal, and updates the members'
/// records.
pub(crate) struct Bootstrap {
    pub(crate) network: PeerNetwork,
    pub(crate) consensus: Consensus<Tokio>,
    pub(crate) identity: Arc<Identity>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) has_bootstrap_flag: bool,
    /// Whether only this machine can reach the peer port.
    pub(crate) is_on_loopback: bool,
}

/// What a peer reports about itself in response to a status query.
struct PeerReport {
    disk: DiskId,
    has_cluster: bool,
}

impl Bootstrap {
    /// Runs until `closing` is cancelled.
    pub(crate) async fn run(self, closing: CancellationToken) {
        let _ = closing.run_until_cancelled(self.bootstrap_and_maintain()).await;
    }

    async fn bootstrap_and_maintain(self) {
        if self.is_alone_despite_configuration() {
            tracing::warn!(
                "--member lists several members, but this data directory has a cluster of only this one, \
                 which grants locks without the others. If you are adding them, run `lockctl members add`. \
                 If --member was mistyped at the first start, see \
                 docs/reference/failures.md#a-member-leads-alone"
            );
        }

        let wants_bootstrap = self.has_bootstrap_flag && self.identity.cluster().is_none();
        if wants_bootstrap && matches!(self.consensus.may_found().await, Ok(true)) {
            self.bootstrap_unless_cluster_exists().await;
        }
        self.maintain().await;
    }

    /// Loops forever. A leader updates the members' records, and a member without a leader queries its peers.
    async fn maintain(&self) {
        let contact_timeout = self.consensus.timing.scale(LEADER_CONTACT_TIMEOUT);
        let log_interval = self.consensus.timing.scale(NO_LEADER_LOG_INTERVAL);
        // Query at once the first time: a member that has lost its disk must halt before it does anything
        // else.
        let mut has_queried = false;
        let mut has_warned = false;
        let mut logged_at = Instant::now();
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
                self.update_member_records().await;
            } else if !has_queried || self.peers.since_leader_contact() > contact_timeout {
                has_queried = true;
                self.query_peers().await;
            }

            if logged_at.elapsed() >= log_interval && self.waits_for_leader().await {
                logged_at = Instant::now();
                tracing::warn!(
                    cluster.id = self.identity.cluster().map(tracing::field::display),
                    "this process has nothing of the cluster's log, and waits for its leader. If it is a new \
                     member, add it (lockctl members add). Otherwise, check that the other members run, and \
                     read their logs"
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// On the leader: writes changed addresses and missing disk ids to the log.
    async fn update_member_records(&self) {
        let mut disks = self.peers.disks();
        let me = self.identity.peer_id();
        disks.insert(me.member, me.disk);
        self.consensus.record_addresses().await;
        self.consensus.record_disks(&disks).await;
    }

    /// Whether the log has only this member, and the configuration has others. Any other difference between
    /// the two is normal after a membership change.
    fn is_alone_despite_configuration(&self) -> bool {
        self.consensus.configured.len() > 1 && self.consensus.logged_members().keys().eq([&self.consensus.id])
    }

    /// Whether this configuration would bootstrap a second cluster if the disk were lost.
    fn could_bootstrap_second_cluster(&self) -> bool {
        self.has_bootstrap_flag && self.consensus.configured.len() == 1 && !self.consensus.peers().is_empty()
    }

    /// Whether this member has `--bootstrap` and an empty log, but must get the log from an existing cluster.
    async fn waits_for_leader(&self) -> bool {
        self.has_bootstrap_flag
            && self.consensus.membership_position().is_none()
            && (self.identity.cluster().is_some() || matches!(self.consensus.may_found().await, Ok(true)))
    }

    /// Bootstraps the cluster once all peers have responded.
    async fn bootstrap_unless_cluster_exists(&self) {
        let started_at = Instant::now();
        let mut logged_at = started_at;
        let others = self.consensus.peers();
        let leader_wait = if self.is_on_loopback { LOCAL_LEADER_WAIT } else { REMOTE_LEADER_WAIT };
        let leader_wait = self.consensus.timing.scale(leader_wait);

        loop {
            let reports = self.query_peers().await;
            if reports.values().any(|report| report.has_cluster) || self.peers.has_leader_connected() {
                return;
            }

            let missing: Vec<u64> = others.keys().filter(|id| !reports.contains_key(id)).copied().collect();
            let leader_may_connect = others.is_empty() && started_at.elapsed() < leader_wait;
            if missing.is_empty() && !leader_may_connect {
                let disks = reports.into_iter().map(|(id, report)| (id, report.disk)).collect();
                if let Err(error) = self.create_cluster(disks).await {
                    tracing::error!(%error, "cluster bootstrap failed");
                }
                return;
            }

            if logged_at.elapsed() >= MISSING_PEERS_LOG_INTERVAL {
                logged_at = Instant::now();
                tracing::warn!(
                    ?missing,
                    "bootstrap is waiting for all members to respond. Check that the missing ones are \
                     running, and that this member can reach their addresses in --member"
                );
            }
            sleep(QUERY_INTERVAL).await;
        }
    }

    /// Founds a cluster of this member and the peers in `disks`, and starts its first election.
    async fn create_cluster(&self, mut disks: BTreeMap<u64, DiskId>) -> anyhow::Result<()> {
        let identity = self.identity.clone();
        disks.insert(identity.peer_id().member, identity.peer_id().disk);

        // The log gets the cluster id before the identity file does (`join`). So a member that crashes before
        // the log write can bootstrap again.
        let cluster = ClusterId::new();
        identity.found(cluster)?;
        self.consensus.found(cluster, &disks).await?;
        tokio::task::spawn_blocking(move || identity.join(cluster)).await??;

        self.consensus.campaign().await;
        Ok(())
    }

    /// Queries all peers, and returns the reports of those that respond. If one says that this member was
    /// removed, records that.
    async fn query_peers(&self) -> BTreeMap<u64, PeerReport> {
        let membership = self.consensus.membership_position();
        let queries = self.consensus.peers().into_iter().map(|(id, node)| async move {
            let (disk, status) = self.network.query_status(id, &node, membership).await?;
            if let Some(position) = status.removed {
                self.consensus.learn_removal(position);
            }
            Some((id, PeerReport { disk, has_cluster: status.has_cluster }))
        });
        join_all(queries).await.into_iter().flatten().collect()
    }
}
