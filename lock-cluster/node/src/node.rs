//! A running member: its ports, its disk, the consensus, the lock service and the HTTP server.
//!
//! ```no_run
//! # async fn embed(config: lock_node::NodeConfig) -> anyhow::Result<()> {
//! let node = lock_node::Node::start(config).await?;
//! println!("clients: {}", node.client_url());
//! // … until the program ends, or `node.failed()` resolves …
//! node.hand_over_and_shut_down().await;
//! # Ok(())
//! # }
//! ```
//!
//! One process may run several members, each with its own directory. After a crash, start the member again on
//! its directory, which has its vote and all entries that it acknowledged.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::Context as _;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join4};
use service_kit::server::Running;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::config::{Addresses, NodeConfig, NodeSetup};
use crate::faults::NodeFaults;
use crate::http;
use crate::latency_monitor::DiskMonitor;
use crate::raft::integrity::recovery::{RecoveryAdvice, UnusableData};
use crate::raft::integrity::{FileWatchdog, StaleMarker, startup};
use crate::raft::leadership::LeaderMonitor;
use crate::raft::membership::Bootstrap;
use crate::raft::storage::DataDir;
use crate::raft::storage::log::LogStore;
use crate::raft::transport::{Key, LocalMember, PeerNetwork, PeerPort, Peers, probe_peers};
use crate::raft::{AddressBook, Consensus, Identity, SNAPSHOT_EVERY, StateMachine, nodes};
use crate::replica::{ClusterClock, Replica};
use crate::runtime::Tokio;
use crate::service::LockService;

/// A running member of the cluster.
pub struct Node {
    /// If this process hosts all members, they stop together, so a leadership transfer is pointless.
    hosts_all_members: bool,
    client_url: String,
    service: LockService,
    pub(crate) consensus: Consensus<Tokio>,
    faults: NodeFaults,
    /// Cancelled on shutdown. Stops both servers and the background tasks.
    closing: CancellationToken,
    api: http::Api,
    client_server: Running,
    /// What this member knows about the others, and whether it has had to halt.
    pub(crate) peers: Arc<Peers>,
    /// Tells the operator how to recover if this member's data turns out to be unusable.
    advice: RecoveryAdvice,
    /// The peer port's server, the bootstrap task, and the monitors for peers and the disk.
    tasks: [JoinHandle<()>; 3],
}

impl Node {
    /// Binds both ports, opens the data directory, starts Raft and serves clients.
    ///
    /// # Errors
    /// The configuration is invalid, a port or the directory is in use, or the data on the disk is corrupt or
    /// known to be a stale copy. Or the cluster has other members, but this one would bootstrap alone.
    pub fn start(config: NodeConfig) -> BoxFuture<'static, anyhow::Result<Self>> {
        Self::start_from(NodeSetup::new(config))
    }

    /// Like [`Node::start`], with the optional settings of [`NodeSetup`].
    ///
    /// # Errors
    /// See [`Node::start`].
    pub fn start_from(setup: NodeSetup) -> BoxFuture<'static, anyhow::Result<Self>> {
        // A trait object, so that this code is compiled here, and not again in every program that embeds a
        // member.
        Box::pin(Self::start_components(setup))
    }

    /// Checks that the data directory is this member's, in a format that this version reads. Changes nothing.
    ///
    /// # Errors
    /// The directory's identity file is unreadable, belongs to another member, or has an unknown format.
    pub fn check(config: &NodeConfig) -> anyhow::Result<()> {
        let result = Identity::needs_upgrade(&config.data_dir, config.id).map(drop);
        result.with_context(|| dir_context(&config.data_dir))
    }

    /// Starts the components from the disk up, so that clients are served last.
    async fn start_components(setup: NodeSetup) -> anyhow::Result<Self> {
        let NodeSetup { mut config, timing, host, hosts_all_members, snapshot_every } = setup;
        let snapshot_every = snapshot_every.unwrap_or(SNAPSHOT_EVERY);
        let addresses = if hosts_all_members { Addresses::Configured } else { Addresses::Logged };

        // 1. Check the configuration, and bind both ports.
        config.validate()?;
        let client_listener =
            service_kit::server::bind_for_flag(config.client_addr, "--client-addr or --member")?;
        let peer_listener = service_kit::server::bind_for_flag(config.peer_addr, "--peer-addr or --member")?;
        fill_in_bound_ports(&mut config, &client_listener, &peer_listener)?;
        let me = config.me()?.clone();
        let client_url = me.client_url();
        let hosts = config.hosts.clone().and(&me.client_addr);

        // 2. Open and check the data directory.
        let faults = NodeFaults::new(config.enable_faults, &config.members);
        let dir = &config.data_dir;
        let stale_marker = StaleMarker::in_directory(dir);
        let advice =
            RecoveryAdvice { member: me.clone(), stale_marker: stale_marker.clone(), hosts_all_members };
        let (DataDir { identity, log, snapshots }, watchdog) = open_data_dir(dir, &faults, &advice)?;
        let disk_monitor = log.monitor.clone();
        let log = LogStore::new(Box::new(log));

        // 3. Create the state machine, and the network to the other members.
        let replica = Arc::new(Replica::default());
        let clock = Arc::new(ClusterClock::default());
        let state_machine = StateMachine::new(replica.clone(), clock.clone(), snapshots);

        let key = Key::new(config.peer_secret.as_ref());
        let members = nodes(&config.members);
        let address_book = Arc::new(AddressBook::new(config.id, addresses, members.clone()));
        let local = LocalMember {
            member: me,
            identity: identity.clone(),
            log: log.clone(),
            addresses: address_book.clone(),
            stale_marker,
        };
        let peers = Arc::new(Peers::new(Some(local)));
        let network = PeerNetwork::new(key, identity.clone(), peers.clone(), faults.clone(), members)
            .with_addresses(address_book.clone())
            .with_timing(timing);

        // 4. Start openraft, which restores the state from the snapshot and the log.
        let consensus = Consensus::start(
            config.id,
            &config.members,
            log,
            state_machine,
            network.clone(),
            snapshot_every,
            timing,
        )
        .await?;

        // Only `peers` tracks the time since the last message from a leader.
        let contact_peers = peers.clone();
        let consensus = consensus
            .with_addresses(address_book)
            .with_bootstrap_flag(config.bootstrap)
            .with_leader_contact(move || contact_peers.since_leader_contact());
        // Give `peers` access to the disk ids and addresses in the log.
        peers.set_metrics(consensus.raft().metrics());
        if let Some(cluster) = consensus.cluster() {
            // Persist the cluster id, in case this member crashed during bootstrap. Fails if the log belongs
            // to another cluster.
            identity.join(cluster).with_context(|| dir_context(dir))?;
        }

        // 5. Start the tasks that serve the peer port, bootstrap the cluster, and watch members and disk.
        let closing = CancellationToken::new();
        let peer_port = PeerPort { network: network.clone(), consensus: consensus.clone() };
        let monitors = run_monitors(&consensus, &network, &peers, &disk_monitor, watchdog, hosts_all_members);
        let bootstrap = Bootstrap {
            network,
            consensus: consensus.clone(),
            identity,
            peers: peers.clone(),
            has_bootstrap_flag: config.bootstrap,
            is_on_loopback: config.peer_addr.ip().is_loopback(),
        };
        if let Err(error) = bootstrap.prepare() {
            consensus.shutdown().await;
            return Err(error);
        }
        let tasks = [
            tokio::spawn(peer_port.serve(peer_listener, closing.clone())),
            tokio::spawn(bootstrap.run(closing.clone())),
            tokio::spawn(closing.clone().run_until_cancelled_owned(monitors).map(drop)),
        ];

        // 6. Start the lock service, and serve clients.
        let service = LockService::start(consensus.clone(), replica, clock, faults.clone());
        let tokens = http::Tokens { client: config.client_token, admin: config.admin_token };
        let api = http::Api::new(service.clone(), tokens, host.map(Arc::from), closing.clone());
        let router = http::router(api.clone(), faults.switches().clone(), disk_monitor);
        let client_server = service_kit::server::serve(client_listener, router, hosts, closing.clone());
        tracing::info!(node.id = config.id, client_url, "member of the lock cluster started");
        Ok(Self {
            hosts_all_members,
            client_url,
            service,
            consensus,
            faults,
            closing,
            api,
            client_server,
            peers,
            advice,
            tasks,
        })
    }

    /// The base URL under which this member serves clients.
    pub fn client_url(&self) -> &str {
        &self.client_url
    }

    /// The service, for callers in the same process.
    pub fn service(&self) -> &LockService {
        &self.service
    }

    /// The fault points.
    pub fn faults(&self) -> &NodeFaults {
        &self.faults
    }

    /// Waits until the member has stopped by itself or has to stop, and returns the reason: for example, its
    /// disk failed, or no longer has what this member has acknowledged.
    pub async fn failed(&self) -> String {
        tokio::select! {
            // A halt also stops openraft, so prefer the halt's reason.
            biased;
            reason = self.peers.halted() => self.advice.explain(&reason),
            reason = self.consensus.stopped() => reason,
        }
    }

    /// Stops warning about lost peers, which are often shutting down together with this member.
    pub(crate) fn expect_shutdown(&self) {
        self.consensus.is_stopping.store(true, Ordering::Relaxed);
        self.peers.outages.mute();
    }

    /// Like [`Node::shutdown`], but a leader first transfers leadership, so that clients need not wait for an
    /// election timeout. By default, the transfer takes at most a second plus two round trips.
    pub async fn hand_over_and_shut_down(self) {
        self.expect_shutdown();
        if !self.hosts_all_members {
            self.consensus.hand_over(&self.service.status()).await;
        }
        self.shutdown().await;
    }

    /// Stops serving, and closes the connections and the disk.
    pub async fn shutdown(self) {
        // Stop the service first. That fails the waiting requests, so the server can drain.
        self.service.stop();
        self.closing.cancel();

        if let Err(error) = self.client_server.join().await {
            tracing::warn!(%error, "the client port did not close cleanly");
        }
        self.api.pipes_closed().await;
        for task in self.tasks {
            if let Err(error) = task.await {
                tracing::warn!(%error, "a task of the member did not end cleanly");
            }
        }
        self.consensus.shutdown().await;
    }
}

/// Opens and syncs the data directory. Fails with recovery advice if it is corrupt or known to be stale.
fn open_data_dir(
    dir: &Path,
    faults: &NodeFaults,
    advice: &RecoveryAdvice,
) -> anyhow::Result<(DataDir, FileWatchdog)> {
    let id = advice.member.id;
    let context = || dir_context(dir);
    let explain = |error| startup::explain_corruption(error, advice);
    let data = DataDir::open(dir, id, faults.clone(), explain).with_context(context)?;
    if let Some(reason) = startup::check(&data, &advice.stale_marker).with_context(context)? {
        anyhow::bail!("member {id} must not start: {}", advice.explain(&reason));
    }

    let DataDir { identity, log, snapshots } = &data;
    let watchdog = FileWatchdog::sync_and_watch(dir, identity.clone(), log.files(), snapshots.clone())
        .with_context(context)?;
    // Only after that sync is the first record of a new log durable.
    identity.mark_log_begun().with_context(context)?;
    Ok((data, watchdog))
}

fn dir_context(dir: &Path) -> String {
    format!("opening the data directory {}", dir.display())
}

/// Watches the leader, the peers, the disk's latency and the data files, until the future is dropped.
fn run_monitors(
    consensus: &Consensus<Tokio>,
    network: &PeerNetwork,
    peers: &Arc<Peers>,
    disk_monitor: &DiskMonitor,
    watchdog: FileWatchdog,
    hosts_all_members: bool,
) -> impl Future<Output = ()> + use<> {
    // A process that hosts all members announces its own start, so the first election is not logged.
    let logs_first_leader = !hosts_all_members;
    let leader_monitor = LeaderMonitor::new(consensus.clone(), logs_first_leader);
    let monitored_peers = peers.clone();
    join4(
        leader_monitor.run(move |member| monitored_peers.outages.is_reachable(member)),
        probe_peers(network.clone(), consensus.clone()),
        disk_monitor.clone().report(consensus.id, consensus.timing),
        stop_on_data_loss(watchdog, peers.clone(), consensus.clone()),
    )
    .map(drop)
}

/// Stops Raft as soon as this member's data is known to be unusable. A program that embeds the member might
/// never await [`Node::failed`].
async fn stop_on_data_loss(watchdog: FileWatchdog, peers: Arc<Peers>, consensus: Consensus<Tokio>) {
    tokio::select! {
        reason = watchdog.wait_for_loss() => peers.halt(UnusableData::Lost(reason)),
        _ = peers.halted() => {}
    }
    consensus.shutdown().await;
}

/// Replaces port 0 in this member's own entry with the port that was actually bound.
fn fill_in_bound_ports(
    config: &mut NodeConfig,
    client_listener: &TcpListener,
    peer_listener: &TcpListener,
) -> anyhow::Result<()> {
    let id = config.id;
    let me = config.members.iter_mut().find(|member| member.id == id).context("validated before")?;
    if config.client_addr.port() == 0 {
        me.client_addr = client_listener.local_addr()?.to_string();
    }
    if config.peer_addr.port() == 0 {
        me.peer_addr = peer_listener.local_addr()?.to_string();
    }
    Ok(())
}
