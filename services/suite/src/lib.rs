//! The whole shop in one process: three services with two instances each, a lock cluster of three nodes, a card
//! gateway, and the front door.
//!
//! Every part listens on its own port of 127.0.0.1, and calls the others with HTTP requests, as it would in its own process.
//! `last-ticket inventory`, `last-ticket billing`, … start the same code one by one: use them, or compose, to kill a
//! single part.
//!
//! | module | what it does |
//! |---|---|
//! | [`config`] | ports, folders and databases, and the settings of each part |
//! | [`lab`] | the labs of the workshop |
//! | `embedded` | a member of the lock cluster inside a single service |
//! | `own_thread` | a thread for a part that must not wait for the others |
//! | `secret` | the secret of the lock nodes, created once per data folder |
//! | `ready` | waits until a purchase would succeed |

pub mod config;
mod embedded;
pub mod lab;
mod own_thread;
pub mod ready;
mod secret;

use std::time::Duration;

use anyhow::Context as _;
use futures::future::{BoxFuture, join_all};
use lock_node::{HostedNode, Node};
use service_db::Db;
use service_kit::{Running, Secret, Starting};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

pub use config::{Ports, SuiteConfig};
pub use embedded::EmbeddedMember;

use crate::own_thread::OwnThread;

/// How long a start may take until a purchase would succeed. Most of it is the election of the lock cluster.
const READY_WITHIN: Duration = Duration::from_secs(30);

/// A running shop.
#[derive(Debug)]
pub struct Suite {
    front_door: String,
    shutdown: CancellationToken,
    nodes: Vec<HostedNode>,
    services: Vec<(&'static str, Running)>,
    threads: Vec<OwnThread>,
}

impl Suite {
    /// Starts all parts and waits until a purchase would succeed. Cancel `shutdown` or call [`Suite::stop`] to stop.
    ///
    /// # Errors
    /// Names the part that could not start: a port is taken, a folder is not writable, a database cannot be reached. The
    /// parts that were running are stopped.
    pub fn start(
        config: SuiteConfig,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, anyhow::Result<Self>> {
        Box::pin(async move {
            let front_door = format!("http://127.0.0.1:{}", config.ports.front_door);
            let mut suite =
                Self { front_door, shutdown, nodes: Vec::new(), services: Vec::new(), threads: Vec::new() };
            match suite.start_parts(&config).await {
                Ok(()) => Ok(suite),
                Err(error) => {
                    if let Err(later) = suite.stop().await {
                        tracing::warn!(error = format!("{later:#}"), "cannot stop after a failed start");
                    }
                    Err(error)
                }
            }
        })
    }

    /// The base URL of the front door.
    pub fn front_door(&self) -> String {
        self.front_door.clone()
    }

    /// Stops all parts within 5 s. Requests in progress may finish. The lock nodes stop last, because the services
    /// close their sessions there.
    ///
    /// # Errors
    /// Names a part that failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.shutdown.cancel();
        let services = self.services.into_iter();
        let stopped = join_all(services.map(async |(name, service)| {
            service.join().await.with_context(|| format!("{name} did not stop cleanly"))
        }))
        .await;
        let nodes = join_all(self.nodes.into_iter().map(HostedNode::stop)).await;
        nodes.into_iter().chain(stopped).collect()
    }

    async fn start_parts(&mut self, config: &SuiteConfig) -> anyhow::Result<()> {
        std::fs::create_dir_all(&config.data_dir)
            .with_context(|| format!("cannot create the data folder {}", config.data_dir.display()))?;
        let secret = secret::peer_secret(&config.data_dir)?;
        check_stores(config, &secret).await?;
        // At the same moment: a node that starts alone would warn that it cannot reach the others.
        let nodes = (1..=3)
            .map(|id| HostedNode::start_in("last-ticket", config.lock_node(id, &secret), &self.shutdown));
        let mut started = Ok(());
        for (id, node) in (1..).zip(join_all(nodes).await) {
            match node.with_context(|| format!("cannot start lock node {id}")) {
                Ok(node) => self.nodes.push(node),
                Err(error) => started = started.and(Err(error)),
            }
        }
        started?;
        // While a request is in a critical section of inventory, other buyers wait. With its own thread it does not wait for the rest of
        // the shop, which sells more under `raft`. The front door's thread answers more buyers when an event is sold out.
        let (inventory, front_door) = (self.start_thread("inventory")?, self.start_thread("front-door")?);
        let (main, stop) = (Handle::current(), || self.shutdown.clone());
        // One after the other: the first instance of a service creates its database.
        let starts: [(&str, &Handle, Starting); 8] = [
            ("the gateway", &main, card_gateway::start(config.gateway(), stop())),
            ("inventory-1", &inventory, inventory::start(config.inventory(0), stop())),
            ("inventory-2", &inventory, inventory::start(config.inventory(1), stop())),
            ("billing-1", &main, billing::start(config.billing(0), stop())),
            ("billing-2", &main, billing::start(config.billing(1), stop())),
            ("checkout-1", &main, checkout::start(config.checkout(0), stop())),
            ("checkout-2", &main, checkout::start(config.checkout(1), stop())),
            ("the front door", &front_door, boxoffice::start(config.boxoffice(), stop())),
        ];
        for (name, thread, start) in starts {
            let started = thread.spawn(start).await?.with_context(|| format!("cannot start {name}"));
            self.services.push((name, started?));
        }
        ready::wait(&self.front_door, READY_WITHIN).await
    }

    /// Starts a thread with its own runtime.
    fn start_thread(&mut self, name: &str) -> std::io::Result<Handle> {
        let thread = OwnThread::start(name)?;
        let runtime = thread.runtime.clone();
        self.threads.push(thread);
        Ok(runtime)
    }
}

/// Checks all stores before the first is upgraded. Otherwise one store that is refused would leave data that no version opens.
async fn check_stores(config: &SuiteConfig, secret: &Secret) -> anyhow::Result<()> {
    for id in 1..=3 {
        Node::check(&config.lock_node(id, secret))?;
    }
    for (service, migrations) in [
        (config.gateway().service, card_gateway::MIGRATIONS),
        (config.inventory(0).service, inventory::MIGRATIONS),
        (config.billing(0).service, billing::MIGRATIONS),
        (config.checkout(0).service, checkout::MIGRATIONS),
    ] {
        Db::check(&service.database_url, migrations).await?;
    }
    Ok(())
}
