//! A member of the lock cluster inside inventory, billing or checkout (`--embed-lock-node`).
//!
//! The member starts before its service and stops after it, so that the service can close its lock session.
//! The service is a client like any other: it asks the leader, which may be in another service. Neither waits
//! for a leader at the start, because a new cluster has none until all its members run.

use lock_node::cli::EmbeddedNodeArgs;
use lock_node::{HostedNode, Member};
use service_db::{Db, Migrations};
use service_kit::{LockArgs, ServiceArgs};
use tokio_util::sync::CancellationToken;

use crate::dedicated_thread::OwnThread;

/// A member that runs inside a service.
#[derive(Debug)]
pub struct EmbeddedMember {
    node: HostedNode,
    /// A heartbeat that waited behind a burst of buyers would cause an election.
    _thread: OwnThread,
}

impl EmbeddedMember {
    /// Starts the member if the flags ask for one. Where the service has no lock URLs or no token in
    /// `cluster`, it gets those of the member. A member that fails cancels `shutdown`.
    ///
    /// # Errors
    /// The flags are not valid, the service's `migrations` do not fit its database, or the member cannot
    /// start.
    pub async fn start(
        args: EmbeddedNodeArgs,
        service: &ServiceArgs,
        migrations: Migrations,
        cluster: &mut LockArgs,
        shutdown: CancellationToken,
    ) -> anyhow::Result<Option<Self>> {
        let Some(mut setup) = args.into_setup(service.enable_faults)? else { return Ok(None) };
        // The member must not upgrade its data if the service is going to refuse its database.
        Db::check(&service.database_url, migrations).await?;
        setup.host = Some(service.instance.clone());
        let config = &mut setup.config;
        config.hosts = service.hosts.clone();
        cluster.fill_in(config.members.iter().map(Member::client_url).collect(), config.client_token.clone());
        let thread = OwnThread::start("lock-node")?;
        let node = thread.runtime.spawn(async move { HostedNode::start_from(setup, &shutdown).await });
        Ok(Some(Self { node: node.await??, _thread: thread }))
    }

    /// Stops the member. Call it after the service has stopped.
    ///
    /// # Errors
    /// The member had failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.node.stop().await
    }
}
