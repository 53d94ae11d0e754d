//! The whole shop in one process: three services with two instances each, a lock cluster of three members, a
//! payment gateway, and the front door.
//!
//! Each component listens on its own port of 127.0.0.1 and calls the others through their HTTP APIs, as it
//! would in its own process. To kill one individually, use Compose, or run the same code with
//! `last-ticket inventory`, `last-ticket billing` and so on.
//!
//! | module | what it does |
//! |---|---|
//! | [`config`] | ports, folders and databases, and each component's settings |
//! | [`lab`] | starts a shop for a lab of the workshop |
//! | `resources` | reserves the data folder and the ports, and reassigns default ports that are in use |
//! | `lock_folders` | rejects inconsistent data folders of the lock cluster |
//! | `lost_database` | warns if one SQLite file is missing or empty while others have sales |
//! | `embedded` | runs a lock cluster member inside a service |
//! | `dedicated_thread` | gives a latency-sensitive component its own thread |
//! | `public_url` | parses `--public-url` |
//! | `secret` | creates the peer secret and the presenter's token, once per data folder |
//! | `ready` | waits until a purchase would succeed |

mod compat;
pub mod config;
mod dedicated_thread;
mod embedded;
pub mod lab;
mod lock_folders;
mod lost_database;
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

use crate::dedicated_thread::DedicatedThread;

/// Timeout of each readiness wait at startup. The lock cluster's first election takes most of the time.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// If the front door is not ready by then, a warning names the service that it is waiting for.
const SLOW_START_WARNING_AFTER: Duration = Duration::from_secs(3);

/// A running shop.
#[derive(Debug)]
pub struct Shop {
    shutdown: CancellationToken,
    nodes: Vec<HostedNode>,
    services: Vec<(&'static str, Running)>,
    threads: Vec<DedicatedThread>,
    resources: Resources,
}

impl Shop {
    /// Starts the shop and waits until a purchase would succeed. Cancel `shutdown` or call [`Shop::stop`] to
    /// stop.
    ///
    /// # Errors
    /// Names the component that could not start, for example because of a port in use, an unwritable folder
    /// or an unreachable database. Those already running are stopped.
    pub fn start(
        config: ShopConfig,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, anyhow::Result<Self>> {
        Box::pin(async move { Self::start_in(Resources::take(config, |_| false).await?, shutdown).await })
    }

    /// Like [`Shop::start`], with a data folder and ports that are already reserved.
    ///
    /// # Errors
    /// Names the component that could not start. Those already running are stopped.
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
            let Err(error) = shop.start_components(&config, &nodes).await else { return Ok(shop) };
            let (services, stopped_nodes) = shop.stop_components().await;
            // If a member has failed, report that as the root cause.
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

    /// Stops the shop within 5 s. In-flight requests may finish. The lock cluster stops last, because the
    /// services close their sessions there.
    ///
    /// # Errors
    /// Names a component that failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        let (services, nodes) = self.stop_components().await;
        nodes.and(services)
    }

    /// Stops everything. Returns the services' result, then the lock cluster members'.
    async fn stop_components(self) -> (anyhow::Result<()>, anyhow::Result<()>) {
        self.shutdown.cancel();
        let services = self.services.into_iter();
        let stopped = join_all(services.map(async |(name, service)| {
            service.join().await.with_context(|| format!("{name} did not stop cleanly"))
        }))
        .await;
        let nodes = join_all(self.nodes.into_iter().map(HostedNode::stop)).await;
        (stopped.into_iter().collect(), nodes.into_iter().collect())
    }

    async fn start_components(&mut self, config: &ShopConfig, nodes: &[NodeConfig]) -> anyhow::Result<()> {
        // Start the members concurrently, or the first would warn that its peers are unreachable.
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
        // Other buyers wait while a request is in inventory's critical section. A dedicated thread keeps that
        // request from queuing behind other tasks, which raises throughput with `raft`. The front door's
        // thread raises throughput once an event is sold out.
        let inventory = self.keep_thread(DedicatedThread::start("inventory")?);
        let front_door = self.keep_thread(DedicatedThread::prioritizing_responses("front-door")?);
        let main = Handle::current();
        let stop = || self.shutdown.clone();
        // The folder lock does not cover databases elsewhere, so a run id keeps a second shop out of those.
        let run = config.server_url().map(|_| ShopRun::random());
        // Start sequentially, because a service's first instance creates its database.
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
            // Wait for every member. Two are enough to sell, but the third may be about to exit because its
            // peers reject its data.
            for node in nodes {
                ready::wait(&format!("http://{}", node.client_addr), READY_TIMEOUT).await?;
            }
            if ready::wait(&self.front_door(), SLOW_START_WARNING_AFTER).await.is_ok() {
                return Ok(());
            }
            if let Err(why) = self.check_services_ready().await {
                tracing::warn!(
                    "the shop cannot sell yet; waiting up to {} s: {why:#}",
                    READY_TIMEOUT.as_secs()
                );
            }
            match ready::wait(&self.front_door(), READY_TIMEOUT).await {
                Ok(()) => Ok(()),
                Err(why) => self.check_services_ready().await.and(Err(why)),
            }
        };
        self.shutdown.run_until_cancelled(ready).await.context("the shop was stopped before it was ready")?
    }

    /// Fails with the reason why the first unready service is not ready. The front door knows only its name.
    async fn check_services_ready(&self) -> anyhow::Result<()> {
        for (name, service) in &self.services {
            let why = ready::wait(&format!("http://{}", service.addr), Duration::from_secs(1)).await;
            why.with_context(|| format!("{name} is not ready"))?;
        }
        Ok(())
    }

    /// Keeps a thread alive for the shop's lifetime, and returns its runtime.
    fn keep_thread(&mut self, thread: DedicatedThread) -> Handle {
        let runtime = thread.runtime.clone();
        self.threads.push(thread);
        runtime
    }
}

/// Validates all databases and lock folders before any is upgraded. Otherwise one rejected store would leave
/// a partial upgrade that no version can open.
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
