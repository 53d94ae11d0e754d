//! The questions that a node asks the others outside of Raft: to found the cluster, and to learn whether it
//! is a member.
//!
//! * **A cluster is founded by all configured members together.** The one with the lowest id asks all others,
//!   and founds the cluster when each of them has answered that it belongs to none (decision 0021). One that
//!   belongs to a cluster says so; then this node has lost its disk, or was never a member, and waits to be
//!   added. A founder without others first waits whether a leader connects to it: its cluster may have grown,
//!   and its disk been lost.
//! * **A removed node learns that it was removed.** A leader stops sending to a member when it writes the
//!   removal, so the member may never receive that entry. A node without contact to a leader therefore asks
//!   all members that it knows.
//! * **A node that has lost its disk** learns it in the same way: the others refuse it (`hello.rs`).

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

/// How often a founder asks the others.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// How long a founder without others waits for a leader, which would connect ten times a second.
const LEADER_WAIT: Duration = Duration::from_millis(500);
/// The same if that leader may be on another machine: a failed try and a new connection.
const FAR_LEADER_WAIT: Duration = Duration::from_secs(2);
/// How often a node logs what it waits for.
const LOG_EVERY: Duration = Duration::from_secs(5);
/// The same for a node that waits for its first leader: longer than distant members need to found a cluster.
const FIRST_LEADER_WAIT: Duration = Duration::from_secs(15);
/// How often a node checks whether it has to ask the others, or to record a disk or an address.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long a node waits for a leader before it asks the others. Longer than an election.
const SILENCE: Duration = Duration::from_secs(3);

/// The task that does this.
pub(crate) struct Bootstrap {
    pub(crate) network: PeerNetwork,
    pub(crate) consensus: Consensus<Tokio>,
    pub(crate) identity: Arc<Identity>,
    pub(crate) peers: Arc<Peers>,
    /// Whether this node may found a cluster.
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
            self.found_or_wait().await;
        }
        // The first time at once: a member that has lost its disk must stop before it does anything else.
        let mut has_asked = false;
        let mut has_warned = false;
        let mut logged = Instant::now();
        loop {
            if !has_warned && self.could_found_second_cluster() {
                has_warned = true;
                tracing::warn!(
                    "the cluster has grown, but this member has --bootstrap and lists only itself. With an \
                     empty data directory it would found a second cluster, and a lock could have two \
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
                self.ask_all().await;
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

    /// Whether these settings would found a cluster beside the present one, after the loss of the disk.
    fn could_found_second_cluster(&self) -> bool {
        self.bootstrap && self.consensus.configured.len() == 1 && !self.consensus.peers().is_empty()
    }

    /// Whether this node was to found a cluster, and there is one already.
    async fn waits_for_leader(&self) -> bool {
        self.bootstrap
            && self.consensus.membership_position().is_none()
            && (self.identity.cluster().is_some() || matches!(self.consensus.may_found().await, Ok(true)))
    }

    /// Founds the cluster as soon as all others have answered, or returns when there is one.
    async fn found_or_wait(&self) {
        let began = Instant::now();
        let mut logged = began;
        let others = self.consensus.peers();
        let leader_wait =
            self.consensus.timing.scale(if self.is_on_loopback { LEADER_WAIT } else { FAR_LEADER_WAIT });
        loop {
            let answers = self.ask_all().await;
            if answers.values().any(|(_, has_cluster)| *has_cluster) || self.peers.had_leader() {
                return;
            }
            let missing: Vec<u64> = others.keys().filter(|id| !answers.contains_key(id)).copied().collect();
            if missing.is_empty() && (!others.is_empty() || began.elapsed() >= leader_wait) {
                let disks = answers.into_iter().map(|(id, (disk, _))| (id, disk)).collect();
                if let Err(error) = self.found(disks).await {
                    tracing::error!(%error, "the cluster was not founded");
                }
                return;
            }
            if logged.elapsed() >= LOG_EVERY {
                logged = Instant::now();
                tracing::warn!(
                    ?missing,
                    "the cluster is founded when all members have answered. Check that the missing ones run, \
                     and that this member can reach their addresses in --member"
                );
            }
            sleep(ASK_EVERY).await;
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

    /// Asks all other members. Returns for each that answers its disk, and whether it belongs to a cluster.
    async fn ask_all(&self) -> BTreeMap<u64, (DiskId, bool)> {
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
