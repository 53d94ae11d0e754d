//! The whole shop in one process: three services with two instances each, a lock cluster of three members, a
//! card gateway, and the front door.
//!
//! Every part listens on its own port of 127.0.0.1, and calls the others with HTTP requests, as it would in
//! its own process. `last-ticket inventory`, `last-ticket billing`, … start the same code one by one: use
//! them, or compose, to kill a single part.
//!
//! | module | what it does |
//! |---|---|
//! | [`config`] | ports, folders and databases, and the settings of each part |
//! | [`lab`] | starts a shop for a lab of the workshop |
//! | `resources` | takes the data folder and the ports, and replaces default ports that are taken |
//! | `lock_folders` | refuses lock folders that do not belong together |
//! | `lost_database` | warns if one SQLite file is missing or empty beside filled ones |
//! | `embedded` | a member of the lock cluster inside a single service |
//! | `dedicated_thread` | a thread for a part that must not wait for the others |
//! | `public_url` | reads the value of `--public-url` |
//! | `secret` | the secret of the lock cluster and the presenter's token, created once per data folder |
//! | `ready` | waits until a purchase would succeed |

mod compat;
pub mod config;
mod embedded;
pub mod lab;
mod lock_folders;
mod lost_database;
mod dedicated_thread;
mod public_url;
pub mod ready;
mod resources;
mod secret;

use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::future::{BoxFuture, join_all};
use guard::ShopRun;
use lock_node::{HostedNode, NodeConfig, NodeSetup};
use service_db::Db;
use service_kit::{Running, Starting};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

pub use compat::*;
pub use config::{Ports, ShopConfig};
pub use embedded::EmbeddedMember;
pub use resources::Resources;

use crate::dedicated_thread::OwnThread;

/// How long a start may take until a purchase would succeed. Most of it is the election of the lock cluster.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// After this time, the start says what it waits for.
const USUALLY_READY_WITHIN: Duration = Duration::from_secs(3);

/// A running shop.
#[derive(Debug)]
pub struct Shop {
    shutdown: CancellationToken,
    nodes: Vec<HostedNode>,
    services: Vec<(&'static str, Running)>,
    threads: Vec<OwnThread>,
    resources: Resources,
}

impl Shop {
    /// Starts all parts and waits until a purchase would succeed. Cancel `shutdown` or call [`Shop::stop`] to
    /// stop.
    ///
    /// # Errors
    /// Names the part that could not start: a port is taken, a folder is not writable, a database cannot be
    /// reached. The parts that were running are stopped.
    pub fn start(
        config: ShopConfig,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, anyhow::Result<Self>> {
        Box::pin(async move { Self::start_in(Resources::take(config, |_| false).await?, shutdown).await })
    }

    /// Does the same as [`Shop::start`], with a data folder and ports that it owns already.
    ///
    /// # Errors
    /// Names the part that could not start. The parts that were running are stopped.
    pub fn start_in(
        resources: Resources,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, anyhow::Result<Self>> {
        Box::pin(async move {
            let config = resources.config.clone();
            let secret = secret::peer_secret(&config.data_dir)?;
            let nodes = [1, 2, 3].map(|id| config.lock_node(id, &secret));
            check_stores(&config, &nodes).await?;
            lost_database::warn(&config).await;
            let mut shop =
                Self { shutdown, nodes: Vec::new(), services: Vec::new(), threads: Vec::new(), resources };
            let Err(error) = shop.start_parts(&config, &nodes).await else { return Ok(shop) };
            let (services, stopped_nodes) = shop.stop_parts().await;
            // A node that has stopped by itself is the cause of whatever else has failed.
            if let Err(cause) = stopped_nodes {
                return Err(lock_folders::explain(cause, &nodes));
            }
            if let Err(later) = services {
                tracing::warn!(error = format!("{later:#}"), "cannot stop after a failed start");
            }
            Err(error)
        })
    }

    /// The base URL of the front door.
    pub fn front_door(&self) -> String {
        format!("http://127.0.0.1:{}", self.resources.config.ports.front_door)
    }

    /// Stops all parts within 5 s. Requests in progress may finish. The lock cluster stops last, because the
    /// services close their sessions there.
    ///
    /// # Errors
    /// Names a part that failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        let (services, nodes) = self.stop_parts().await;
        nodes.and(services)
    }

    /// Returns how the services have ended, and how the members have.
    async fn stop_parts(self) -> (anyhow::Result<()>, anyhow::Result<()>) {
        self.shutdown.cancel();
        let services = self.services.into_iter();
        let stopped = join_all(services.map(async |(name, service)| {
            service.join().await.with_context(|| format!("{name} did not stop cleanly"))
        }))
        .await;
        let nodes = join_all(self.nodes.into_iter().map(HostedNode::stop)).await;
        (stopped.into_iter().collect(), nodes.into_iter().collect())
    }

    async fn start_parts(&mut self, config: &ShopConfig, nodes: &[NodeConfig]) -> anyhow::Result<()> {
        // At the same moment: a node that starts alone would warn that it cannot reach the others.
        let starting = nodes.iter().map(|node| {
            let mut setup = NodeSetup::new(node.clone());
            setup.timing = config.max_round_trip;
            setup.host = Some("last-ticket".to_owned());
            setup.is_among_all = true;
            HostedNode::start_from(setup, &self.shutdown)
        });
        let mut started = Ok(());
        for (id, node) in (1..).zip(join_all(starting).await) {
            match node.with_context(|| format!("cannot start member {id} of the lock cluster")) {
                Ok(node) => self.nodes.push(node),
                Err(error) => started = started.and(Err(error)),
            }
        }
        started.map_err(|cause| lock_folders::explain(cause, nodes))?;
        // While a request is in a critical section of inventory, other buyers wait. With its own thread it
        // does not wait for the rest of the shop, which sells more under `raft`. The front door's thread
        // answers more buyers when an event is sold out.
        let inventory = self.keep_thread(OwnThread::start("inventory")?);
        let front_door = self.keep_thread(OwnThread::preferring_answers("front-door")?);
        let main = Handle::current();
        let stop = || self.shutdown.clone();
        // The lock of the data folder protects only the databases in that folder.
        let run = config.server_url().map(|_| ShopRun::random());
        // One after the other: the first instance of a service creates its database.
        let starts: [(&str, &Handle, Starting); 8] = [
            ("the gateway", &main, card_gateway::start(config.gateway(), stop())),
            ("inventory-1", &inventory, inventory::start_in(run, config.inventory(0), stop())),
            ("inventory-2", &inventory, inventory::start_in(run, config.inventory(1), stop())),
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
        let ready = async {
            // Two nodes are enough to sell. The third may be about to stop, because the others refuse its
            // disk.
            for node in nodes {
                ready::wait(&format!("http://{}", node.client_addr), READY_WITHIN).await?;
            }
            if ready::wait(&self.front_door(), USUALLY_READY_WITHIN).await.is_ok() {
                return Ok(());
            }
            if let Err(why) = self.ask_services().await {
                tracing::warn!(
                    "the shop cannot sell yet; waiting up to {} s: {why:#}",
                    READY_WITHIN.as_secs()
                );
            }
            match ready::wait(&self.front_door(), READY_WITHIN).await {
                Ok(()) => Ok(()),
                Err(why) => self.ask_services().await.and(Err(why)),
            }
        };
        self.shutdown.run_until_cancelled(ready).await.context("the shop was stopped before it was ready")?
    }

    /// Fails with the reason of the first service that is not ready. The front door only knows which one that
    /// is.
    async fn ask_services(&self) -> anyhow::Result<()> {
        for (name, service) in &self.services {
            let why = ready::wait(&format!("http://{}", service.addr), Duration::from_secs(1)).await;
            why.with_context(|| format!("{name} is not ready"))?;
        }
        Ok(())
    }

    /// Keeps a thread as long as the shop, and returns its runtime.
    fn keep_thread(&mut self, thread: OwnThread) -> Handle {
        let runtime = thread.runtime.clone();
        self.threads.push(thread);
        runtime
    }
}

/// Checks all stores before the first is upgraded. Otherwise one store that is refused would leave data that
/// no version opens.
async fn check_stores(config: &ShopConfig, nodes: &[NodeConfig]) -> anyhow::Result<()> {
    lock_folders::check(nodes)?;
    if config.server_url().is_some_and(|url| url.starts_with("sqlite:") && url.ends_with(char::is_whitespace))
    {
        bail!(
            "the database URL ends with a space: remove it. If the space is part of your file names, add a \
             ? after it"
        );
    }
    if config.server_url().is_some() && std::env::var_os("PGDATABASE").is_some_and(|name| !name.is_empty()) {
        tracing::warn!(
            "PGDATABASE has no effect; for separate databases, end the shop's database URL with a name"
        );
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
