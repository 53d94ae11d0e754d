//! Bootstraps a new cluster, and then keeps checking this member's place in it.
//!
//! * **Bootstrap needs all configured members** (decision 0021). The one with the lowest id queries the
//!   others, and initializes the cluster once each has reported that it has none. If one has a cluster, this
//!   member has lost its disk or was never added, and waits to be added. A sole configured member first waits
//!   for a leader to connect, because its cluster may have grown before its disk was lost.
//! * **A member that bootstraps alone cannot have peers.** That wait proves nothing if its peers are down. So
//!   it adds no member, joins no cluster, and does not start if its log has other members.
//! * **A sole voter checks its listed peers,** because each may have bootstrapped alone before the list was
//!   completed. It serves no request while one responds as a member of another cluster.
//! * **A removed member must ask.** The leader stops replicating to a member when it appends the removal, so
//!   that member may never receive the entry. A member without a leader therefore queries all peers that it
//!   knows. If it has lost its disk, their handshakes reject it.
//! * **A leader records** its peers' disk ids and address changes in the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join_all, select_ok};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::cluster_log::log_cluster;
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

/// Why a sole voter is suspended at its start.
const CHECKING_PEERS: &str = "this member is checking that no member in --member belongs to another cluster";
/// Why a sole voter is suspended after that check has failed.
const SPLIT_BRAIN: &str = "this member is a cluster of one, and grants no locks while another member in its \
    --member list belongs to a different cluster (split brain). Keep one cluster: stop the other's members, \
    and add them with empty data directories. See docs/reference/failures.md#a-member-leads-alone";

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
    /// Fails if this member must not run with its flags, and suspends a sole voter until it has checked its
    /// peers. Call it before the member serves requests.
    pub(crate) fn prepare(&self) -> anyhow::Result<()> {
        if self.consensus.bootstraps_alone && !self.consensus.peers().is_empty() {
            anyhow::bail!(self.consensus.lone_bootstrap_error());
        }
        if self.is_sole_voter_with_listed_peers() {
            self.consensus.set_suspension(Some(CHECKING_PEERS));
        }
        Ok(())
    }

    /// Runs until `closing` is cancelled.
    pub(crate) async fn run(self, closing: CancellationToken) {
        let work = join(self.bootstrap_and_maintain(), self.suspend_during_split_brain());
        let _ = closing.run_until_cancelled(work).await;
    }

    async fn bootstrap_and_maintain(&self) {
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
        let mut logged_at = Instant::now();
        loop {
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

    /// Loops forever. Suspends a sole voter while a listed peer responds as a member of another cluster.
    async fn suspend_during_split_brain(&self) {
        let me = self.consensus.id;
        loop {
            let foreign_peer = self.find_foreign_peer().await;
            let previous = self.consensus.set_suspension(foreign_peer.map(|_| SPLIT_BRAIN));
            match (foreign_peer, previous == Some(SPLIT_BRAIN)) {
                (Some(id), false) => log_cluster!(ERROR, me, peer.id = id, "{SPLIT_BRAIN}"),
                (None, true) => log_cluster!(RECOVERY, me, "no other cluster responds: granting locks again"),
                (Some(_), true) | (None, false) => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// On a sole voter: returns the first listed peer that responds as a member of another cluster.
    async fn find_foreign_peer(&self) -> Option<u64> {
        if !self.is_sole_voter_with_listed_peers() {
            return None;
        }
        let listed = self.consensus.configured.iter().filter(|(id, _)| **id != self.consensus.id);
        let checks = listed.map(|(&id, node)| {
            Box::pin(async move { self.network.is_in_other_cluster(id, node).await.then_some(id).ok_or(()) })
        });
        select_ok(checks).await.ok().map(|(id, _slower_checks)| id)
    }

    /// Whether this member alone is a quorum, although its configuration has others. Learners do not count: a
    /// failed attempt to add a member of another cluster leaves one in the log.
    fn is_sole_voter_with_listed_peers(&self) -> bool {
        self.consensus.configured.len() > 1
            && self.consensus.logged_members().contains_key(&self.consensus.id)
            && !self.consensus.has_other_voters()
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
