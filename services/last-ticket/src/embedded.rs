//! Runs a lock cluster member inside inventory, billing or checkout (`--embed-lock-node`).
//!
//! The member starts before its service and stops after it, so that the service can close its lock session.
//! The service is an ordinary client: it calls the leader, which may be in another service. Neither waits for
//! a leader at startup, because a new cluster has none until all its members are running.

use lock_node::cli::EmbeddedNodeArgs;
use lock_node::{HostedNode, Member};
use service_db::{Db, Migrations};
use service_kit::args::{LockArgs, ServiceArgs};
use tokio_util::sync::CancellationToken;

use crate::dedicated_thread::DedicatedThread;

/// A member that runs inside a service.
#[derive(Debug)]
pub struct EmbeddedMember {
    node: HostedNode,
    /// Isolates the member from the service's load: a heartbeat queued behind a burst would cause an
    /// election.
    _thread: DedicatedThread,
}

impl EmbeddedMember {
    /// Starts the member if the flags ask for one. If `cluster` lacks lock URLs or a client token, fills them
    /// in from the member's settings. A member that fails cancels `shutdown`.
    ///
    /// # Errors
    /// The flags are invalid, the service's database is incompatible with `migrations`, or the member cannot
    /// start.
    pub async fn start(
        args: EmbeddedNodeArgs,
        service: &ServiceArgs,
        migrations: Migrations,
        cluster: &mut LockArgs,
        shutdown: CancellationToken,
    ) -> anyhow::Result<Option<Self>> {
        let Some(mut setup) = args.into_setup(service.enable_faults)? else { return Ok(None) };

        // Check first: the member must not upgrade its data if the service will then reject its database.
        Db::check(&service.database_url, migrations).await?;

        setup.host = Some(service.instance.clone());
        let config = &mut setup.config;
        config.hosts = service.hosts.clone();
        let member_urls = config.members.iter().map(Member::client_url).collect();
        cluster.fill_in(member_urls, config.client_token.clone());

        let thread = DedicatedThread::start("lock-node")?;
        let startup = thread.runtime.spawn(async move { HostedNode::start_from(setup, &shutdown).await });
        let node = startup.await??;
        Ok(Some(Self { node, _thread: thread }))
    }

    /// Stops the member. Call it after the service has stopped.
    ///
    /// # Errors
    /// The member had failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.node.stop().await
    }
}
