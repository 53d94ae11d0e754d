//! The whole shop in one process: three services with two instances each, a lock cluster of three members, a
//! payment gateway, and the box office (the page and the public API).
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
//! | `embedded` | runs a lock cluster member inside a service |
//! | `dedicated_thread` | gives a latency-sensitive component its own thread |
//! | `public_url` | parses `--public-url` |
//! | `secret` | creates the peer secret and the presenter's token, once per data folder |
//! | `ready` | waits until a purchase would succeed |

pub mod config;
mod dedicated_thread;
mod embedded;
pub mod lab;
mod lock_folders;
mod public_url;
pub mod ready;
mod resources;
mod secret;

use std::time::Duration;

use anyhow::{Context as _, bail};
use database_ids::Mismatch;
use futures::future::{BoxFuture, join_all};
use guard::ShopRun;
use lock_node::{HostedNode, NodeConfig, NodeSetup};
use service_db::Db;
use service_kit::peer::Peer;
use service_kit::server::{Running, Starting};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

pub use config::{Ports, ShopConfig};
pub use embedded::EmbeddedMember;
pub use resources::Resources;

use crate::dedicated_thread::DedicatedThread;

/// Timeout of each readiness wait at startup. The lock cluster's first election takes most of the time.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// How much longer that wait lasts on a machine that is too busy.
const BUSY_READY_TIMEOUT: Duration = Duration::from_secs(120);
/// If the box office is not ready by then, a warning names the service that it is waiting for.
const SLOW_START_WARNING_AFTER: Duration = Duration::from_secs(3);
/// How long a service may take to say why it is not ready. Its own checks time out earlier.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for each service when comparing their databases.
const SERVICE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// At shutdown, the longest that the other services wait for checkout to capture its last payments.
const CHECKOUT_HEAD_START_MAX: Duration = Duration::from_secs(2);
/// The instances that stop first.
const CHECKOUT_NAMES: [&str; 2] = ["checkout-1", "checkout-2"];

/// A running shop.
#[derive(Debug)]
pub struct Shop {
    shutdown: CancellationToken,
    /// Stops the services that checkout depends on: inventory, billing and the payment gateway.
    upstream_shutdown: CancellationToken,
    /// The members of the lock cluster.
    nodes: Vec<HostedNode>,
    /// The running instances, each with its name for error messages.
    services: Vec<(&'static str, Running)>,
    /// The threads of inventory and the box office, which end when dropped.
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
        Box::pin(async move {
            let may_move = |_flag: &str| false;
            let resources = Resources::take(config, may_move).await?;
            Self::start_in(resources, shutdown).await
        })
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

            let mut shop = Self {
                upstream_shutdown: cancel_after(shutdown.clone(), CHECKOUT_HEAD_START_MAX),
                shutdown,
                nodes: Vec::new(),
                services: Vec::new(),
                threads: Vec::new(),
                resources,
            };
            let Err(error) = shop.start_components(&config, &nodes).await else { return Ok(shop) };

            let (services_result, nodes_result) = shop.stop_components().await;
            // If a member has failed, report that as the root cause.
            if let Err(cause) = nodes_result {
                return Err(lock_folders::explain(cause, &nodes));
            }
            if let Err(stop_error) = services_result {
                tracing::warn!(error = format!("{stop_error:#}"), "cannot stop after a failed start");
            }
            Err(error)
        })
    }

    /// The base URL of the box office.
    pub fn box_office(&self) -> String {
        format!("http://127.0.0.1:{}", self.resources.config.ports.box_office)
    }

    /// Stops the shop within 8 s. In-flight requests may finish. The lock cluster stops last, because the
    /// services close their sessions there.
    ///
    /// # Errors
    /// Names a component that failed.
    pub async fn stop(self) -> anyhow::Result<()> {
        let (services_result, nodes_result) = self.stop_components().await;
        nodes_result.and(services_result)
    }

    /// Stops checkout, the other services and the lock cluster in turn. Returns the services' result first.
    async fn stop_components(self) -> (anyhow::Result<()>, anyhow::Result<()>) {
        self.shutdown.cancel();

        let join = async |(name, service): (&str, Running)| {
            service.join().await.with_context(|| format!("{name} did not stop cleanly"))
        };
        let (checkouts, others): (Vec<_>, Vec<_>) =
            self.services.into_iter().partition(|(name, _)| CHECKOUT_NAMES.contains(name));
        let join_checkouts = async {
            let results = join_all(checkouts.into_iter().map(join)).await;
            self.upstream_shutdown.cancel();
            results
        };
        // The others may begin to stop before checkout has ended, and `join` enforces their deadlines.
        let (mut service_results, other_results) =
            tokio::join!(join_checkouts, join_all(others.into_iter().map(join)));
        service_results.extend(other_results);

        let node_results = join_all(self.nodes.into_iter().map(HostedNode::stop)).await;
        (service_results.into_iter().collect(), node_results.into_iter().collect())
    }

    /// Starts everything and waits until it is ready. After an error, the caller must stop what has started.
    async fn start_components(&mut self, config: &ShopConfig, nodes: &[NodeConfig]) -> anyhow::Result<()> {
        self.start_lock_cluster(config, nodes).await?;
        self.start_services(config).await?;
        self.check_databases_match().await?;

        // On a busy machine, the services may need another health check to find a mismatch.
        let ready = async {
            let mut ready = std::pin::pin!(self.wait_until_ready(nodes));
            loop {
                match tokio::time::timeout(SERVICE_CHECK_TIMEOUT, &mut ready).await {
                    Ok(result) => return result.map_err(mention_overload),
                    Err(_) => self.check_databases_match().await?,
                }
            }
        };
        self.shutdown.run_until_cancelled(ready).await.context("the shop was stopped before it was ready")?
    }

    async fn start_lock_cluster(&mut self, config: &ShopConfig, nodes: &[NodeConfig]) -> anyhow::Result<()> {
        // Start the members concurrently, or the first would warn that its peers are unreachable.
        let starting = nodes.iter().map(|node| {
            let mut setup = NodeSetup::new(node.clone());
            setup.timing = config.max_round_trip;
            setup.host = Some("last-ticket".to_owned());
            setup.hosts_all_members = true;
            HostedNode::start_from(setup, &self.shutdown)
        });
        let results = join_all(starting).await;

        // Keep every member that started, even after an error, so that it can be stopped cleanly.
        let mut first_error = None;
        for (id, result) in (1..).zip(results) {
            match result.with_context(|| format!("cannot start member {id} of the lock cluster")) {
                Ok(node) => self.nodes.push(node),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        match first_error {
            Some(cause) => Err(lock_folders::explain(cause, nodes)),
            None => Ok(()),
        }
    }

    async fn start_services(&mut self, config: &ShopConfig) -> anyhow::Result<()> {
        // Other buyers wait while a request is in inventory's critical section. A dedicated thread keeps that
        // request from queuing behind other tasks, which raises throughput with `raft`. The box office's
        // thread raises throughput once an event is sold out.
        let inventory = self.keep_thread(DedicatedThread::start("inventory")?);
        let box_office = self.keep_thread(DedicatedThread::prioritizing_responses("boxoffice")?);
        let main_runtime = Handle::current();

        let stop = || self.shutdown.clone();
        let stop_later = || self.upstream_shutdown.clone();
        // The data folder's lock does not cover external databases. A run id keeps a second shop out of them.
        let run_id = config.server_url().map(|_| ShopRun::random());

        // Start sequentially, because a service's first instance creates its database.
        let startups: [(&str, &Handle, Starting); 8] = [
            ("the gateway", &main_runtime, card_gateway::start(config.gateway(), stop_later())),
            ("inventory-1", &inventory, inventory::start_in(run_id, config.inventory(0), stop_later())),
            ("inventory-2", &inventory, inventory::start_in(run_id, config.inventory(1), stop_later())),
            ("billing-1", &main_runtime, billing::start(config.billing(0), stop_later())),
            ("billing-2", &main_runtime, billing::start(config.billing(1), stop_later())),
            (CHECKOUT_NAMES[0], &main_runtime, checkout::start(config.checkout(0), stop())),
            (CHECKOUT_NAMES[1], &main_runtime, checkout::start(config.checkout(1), stop())),
            ("the box office", &box_office, boxoffice::start(config.boxoffice(), stop())),
        ];
        for (name, runtime, startup) in startups {
            let result = runtime.spawn(startup).await?;
            let service = result.with_context(|| format!("cannot start {name}"))?;
            self.services.push((name, service));
        }
        Ok(())
    }

    /// Fails at once if a database does not belong to the others, because waiting would not help.
    async fn check_databases_match(&self) -> anyhow::Result<()> {
        let urls: Vec<_> = self
            .services
            .iter()
            .map(|(_, service)| format!("http://{}", boxoffice::reachable(service.addr)))
            .collect();
        let all = Peer::checked_by_caller(
            &service_kit::client::http_client(),
            "the shop",
            &urls,
            SERVICE_CHECK_TIMEOUT,
        )?;
        all.identify().await;
        Mismatch::find([&all]).map_or(Ok(()), |mismatch| Err(mismatch.into()))
    }

    /// Waits until the members and the box office are ready. Logs the cause if the box office is slow.
    async fn wait_until_ready(&self, nodes: &[NodeConfig]) -> anyhow::Result<()> {
        // Wait for every member. Two are enough to sell, but the third may be about to exit because its peers
        // reject its data.
        for node in nodes {
            wait_patiently(&format!("http://{}", node.client_addr)).await?;
        }

        if service_kit::ready::wait(&self.box_office(), SLOW_START_WARNING_AFTER).await.is_ok() {
            return Ok(());
        }
        if let Err(error) = self.check_services_ready().await {
            tracing::warn!(
                "the shop cannot sell yet; waiting up to {} s: {error:#}",
                READY_TIMEOUT.as_secs()
            );
        }

        if let Err(error) = wait_patiently(&self.box_office()).await {
            // Prefer a service's own error, which is more specific.
            self.check_services_ready().await?;
            return Err(error);
        }
        Ok(())
    }

    /// Asks each service directly whether it is ready, and fails with the first unready one's own reason.
    async fn check_services_ready(&self) -> anyhow::Result<()> {
        let http = service_kit::client::http_client();
        for (name, service) in &self.services {
            let url = format!("http://{}", service.addr);
            let result = service_kit::ready::check(&http, &url, DIAGNOSIS_TIMEOUT).await;
            result.map_err(|reason| anyhow::anyhow!("{name} is not ready: {reason}"))?;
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

/// Waits until the service at `url` is ready, and waits longer if the machine is too busy.
async fn wait_patiently(url: &str) -> anyhow::Result<()> {
    let Err(error) = service_kit::ready::wait(url, READY_TIMEOUT).await else { return Ok(()) };
    let overload = service_kit::machine::Machine::overload().ok_or(error)?;
    tracing::warn!("{overload}; waiting up to {} s more", BUSY_READY_TIMEOUT.as_secs());
    service_kit::ready::wait(url, BUSY_READY_TIMEOUT).await
}

/// Extends the error of a wait that timed out, if the machine is too busy.
fn mention_overload(error: anyhow::Error) -> anyhow::Error {
    match service_kit::machine::Machine::overload() {
        Some(overload) => anyhow::anyhow!("{error:#}\n{overload}"),
        None => error,
    }
}

/// Returns a token that is cancelled `delay` after `first`.
fn cancel_after(first: CancellationToken, delay: Duration) -> CancellationToken {
    let second = CancellationToken::new();
    let cancel_on_drop = second.clone().drop_guard();
    tokio::spawn(async move {
        first.cancelled().await;
        tokio::time::sleep(delay).await;
        drop(cancel_on_drop);
    });
    second
}

/// Validates all databases and lock folders before any is upgraded. Otherwise one rejected store would leave
/// a partial upgrade that no version can open.
async fn check_stores(config: &ShopConfig, nodes: &[NodeConfig]) -> anyhow::Result<()> {
    lock_folders::check(nodes)?;

    if let Some(url) = config.server_url()
        && url.starts_with("sqlite:")
        && url.ends_with(char::is_whitespace)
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
