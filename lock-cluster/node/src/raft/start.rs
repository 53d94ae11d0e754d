//! Creates a [`Consensus`]: starts a member's openraft instance, and its heartbeat and election timers.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use openraft::Raft;
use openraft::network::RaftNetworkFactory;
use tokio_util::sync::CancellationToken;

use super::address_book::AddressBook;
use super::consensus::{Consensus, nodes};
use super::leadership::Timers;
use super::settings::settings;
use super::storage::StateMachine;
use super::storage::log::LogStore;
use super::types::Cfg;
use crate::config::{Addresses, Member};
use crate::runtime::ServiceRt;
use crate::timing::Timing;

impl<R: ServiceRt> Consensus<R> {
    /// Starts Raft from the stored data: installs the snapshot, and replays the later entries that are known
    /// to be committed. `timing` scales the timeouts.
    pub async fn start<N>(
        id: u64,
        members: &[Member],
        log: LogStore<R>,
        state_machine: StateMachine<R>,
        network: N,
        snapshot_every: u64,
        timing: Timing,
    ) -> anyhow::Result<Self>
    where
        N: RaftNetworkFactory<Cfg<R>>,
        N::Network: openraft::network::NetSnapshot<Cfg<R>, SnapshotData = bytes::Bytes>,
    {
        let config = Arc::new(settings(snapshot_every, timing));
        let raft = Raft::new(id, config, network, log.clone(), state_machine).await?;
        // Wait for openraft's first metrics. Until then, the log and its disk ids appear empty.
        raft.with_raft_state(|_| ()).await?;

        let consensus = Self {
            id,
            raft,
            log,
            membership_lock: Arc::default(),
            reported_removal: Arc::default(),
            configured: Arc::new(nodes(members)),
            timing,
            is_campaigning: Arc::new(AtomicBool::new(true)),
            is_stalled: Arc::default(),
            suspension: Arc::default(),
            bootstraps_alone: false,
            is_stopping: Arc::default(),
            round_trips: Arc::default(),
            stopping: CancellationToken::new(),
            // A real member replaces these two defaults, through `with_addresses` and `with_leader_contact`.
            addresses: Arc::new(AddressBook::new(id, Addresses::Logged, nodes(members))),
            since_leader_contact: Arc::new(|| Duration::ZERO),
        };
        consensus.spawn_timers();
        Ok(consensus)
    }

    /// Runs the heartbeat and election timers in a background task.
    fn spawn_timers(&self) {
        let timers = Timers::new(self.clone());
        let stopping = self.stopping.clone();
        let run_timers = async move {
            // Ends when this member stops, or when openraft has stopped.
            let _ = R::select2(stopping.cancelled(), timers.run()).await;
        };
        // Dropping the handle detaches the task.
        drop(R::spawn(run_timers));
    }
}
