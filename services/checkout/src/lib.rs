//! Checkout: buys tickets with a saga over inventory and billing.
//!
//! A buyer sends one request and gets tickets, or a reason why not, and never pays without getting tickets.
//! In between are several calls to two services, which can be slow or crash, and so can this one. Three ideas
//! make that work:
//!
//! 1. **The saga is a pure state machine** ([`domain::saga`]). A purchase is saved before its first step,
//!    when it is sold or must be compensated, and at its end. After a crash, its steps are repeated with the
//!    same ids.
//! 2. **Requests and the recovery worker use the same driver** ([`domain::driver`]). If a request cannot
//!    finish its purchase, the worker continues it.
//! 3. **One purchase per buyer and idempotency key** ([`domain::begin`]), enforced with a distributed lock.
//!
//! | folder | responsibility |
//! |---|---|
//! | `http/` | request handlers |
//! | `domain/` | business logic |
//! | `store/` | SQL |
//! | `upstream.rs` | calls inventory and billing |
//! | `workers/` | background capture and recovery |
//!
//! A purchase has the same id as its hold and its payment.

#![allow(missing_docs, reason = "a name that says everything needs no comment")]

mod config;
pub mod domain;
mod http;
pub mod store;
mod upstream;
pub mod workers;

pub use config::Config;
pub use store::MIGRATIONS;

use std::time::Duration;

use axum::Router;
use database_ids::{Partners, Service};
use guard::{Guards, fence};
use service_core::faults::Faults;
use service_db::Db;
use service_kit::client::http_client;
use service_kit::peer::Peer;
use service_kit::server::DRAIN;
use service_kit::server::{Running, Starting};
use service_kit::service::HttpService;
use service_kit::tasks::{Tasks, repeat};
use ticketing_types::Strategy;
use ticketing_types::inventory::StrategyList;
use ticketing_types::strategy::Server;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::domain::admission::AdmissionControl;
use crate::domain::sold_out::SoldOut;
use crate::domain::{Checkout, FAULT_POINTS, Settings};
use crate::store::{Driving, Store};
use crate::workers::captures;
use crate::workers::recovery::Recovery;

/// How long a call may take beyond its wait for a lock.
const CALL_WORK_MAX: Duration = Duration::from_secs(5);
/// Shorter than the pool's idle timeout, so that the database's write connections stay open.
const OPEN_WRITERS_INTERVAL: Duration = Duration::from_secs(20);
const RENEWALS_PER_LEASE_TTL: u32 = 3;
/// The steps of a sale: place the hold, authorize the payment, confirm the hold and capture the payment.
const SALE_STEPS: u32 = 4;
const STRATEGY_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to the database and builds a [`Checkout`], without starting the HTTP server or the workers.
pub async fn assemble(config: &Config, shutdown: &CancellationToken) -> anyhow::Result<Checkout> {
    let service = &config.service;
    let budget = config.lock_wait + config.budget;
    let lease_settings = Driving {
        // The UUID keeps a restarted process from renewing its predecessor's leases.
        claimed_by: format!("{}/{}", service.instance, uuid::Uuid::now_v7()),
        claim_ttl: config.recovery_stale,
        // A driver runs for at most its budget plus its remaining steps, one of which waits for a lock.
        silence_max: budget + config.lock_wait + CALL_WORK_MAX * SALE_STEPS,
    };
    let http = http_client();

    Ok(Checkout {
        store: Store::open(&service.database_url, lease_settings).await?,
        inventory: Peer::new(&http, "inventory", &config.inventory_urls, config.call_timeout)?
            .only_to("inventory"),
        billing: Peer::new(&http, "billing", &config.billing_urls, config.call_timeout)?.only_to("billing"),
        sold_out: SoldOut::default(),
        // This queue is closed. `start` replaces it when it starts the capture worker.
        sold: mpsc::channel(1).0,
        faults: Faults::new(service.enable_faults, &FAULT_POINTS),
        tasks: Tasks::default(),
        admission: AdmissionControl::start(shutdown.clone()),
        guards: config.locks.guards(&service.instance),
        lock_wait: config.lock_wait,
        settings: Settings {
            default_strategy: config.strategy,
            budget,
            hold_ttl: config.hold_ttl,
            lock_call_timeout: config.lock_wait + CALL_WORK_MAX,
        },
        shutdown: shutdown.clone(),
    })
}

/// Starts an instance: migrates the database, listens, continues unfinished purchases. It stops when
/// `shutdown` is cancelled.
///
/// # Errors
/// The address is taken, the database cannot be reached, or an instance with another lock cluster uses it.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(start_instance(config, shutdown))
}

async fn start_instance(config: Config, shutdown: CancellationToken) -> anyhow::Result<Running> {
    let listener = service_kit::server::bind(config.service.listen)?;
    let mut checkout = assemble(&config, &shutdown).await?;
    let partners = Partners::open(Service::Checkout, &checkout.store.db, &config.service).await?;
    for peer in [&mut checkout.inventory, &mut checkout.billing] {
        peer.instances().log_as(&config.service.instance);
        *peer = peer.clone().checked_with(partners.clone());
    }
    checkout.guards.require_one_cluster(&checkout.store.db, None).await?;

    let (capture_tx, capture_rx) = mpsc::channel(captures::QUEUE_MAX);
    checkout.sold = capture_tx;
    let router = build_router(&config, &checkout, &partners);

    // Prepare the background work.
    let callees = vec![checkout.inventory.clone(), checkout.billing.clone()];
    let partner_watch = partners.watch(callees, shutdown.clone()).await;
    let lease_renewal = renew_leases(checkout.store.clone(), config.recovery_stale, shutdown.clone());
    let writer_keep_alive = keep_writers_open(checkout.store.db.clone(), shutdown.clone());
    checkout.tasks.spawn(fence::delete_all_unused(checkout.store.db.clone()));
    let recovery = Recovery::new(checkout.clone(), config.recovery_every, config.recovery_parallel.into());
    let drain = drain_at_shutdown(checkout.tasks.clone(), shutdown.clone());

    Ok(service_kit::server::serve(listener, router, config.service.hosts, shutdown)
        .also(tokio::spawn(partner_watch))
        .also(tokio::spawn(lease_renewal))
        .also(tokio::spawn(writer_keep_alive))
        .also(tokio::spawn(recovery.run()))
        .also(tokio::spawn(captures::run(checkout.clone(), capture_rx)))
        .also(tokio::spawn(checkout.admission.clone().log_rejections(config.service.instance)))
        .also(tokio::spawn(drain))
        .finally(async move {
            checkout.guards.close().await;
            checkout.store.db.close().await;
        }))
}

/// Builds the routes, with their readiness checks and metrics.
fn build_router(config: &Config, checkout: &Checkout, partners: &Partners) -> Router {
    let mut service = HttpService::new("checkout", &config.service.instance);
    let strategy = config.strategy;
    let needs_external_server = strategy.server().is_some_and(|server| server != Server::LockCluster);
    if needs_external_server {
        service = service.ready_if("strategy", checkout.inventory.clone(), move |inventory| {
            check_strategy_support(inventory, strategy)
        });
    }

    checkout.guards.register(&service.metrics);
    checkout.admission.register(&service.metrics);

    let service = service
        .faults(checkout.faults.clone())
        .ready_if("database", checkout.store.db.clone(), |db| async move { db.ping().await })
        .ready_if("locks", checkout.guards.clone(), Guards::ready)
        .calls(checkout.inventory.clone())
        .calls(checkout.billing.clone());
    partners.protect(service).router(http::routes().with_state(checkout.clone()).split_for_parts())
}

/// Renews this process's leases (*claims*) on its purchases, because a lock wait can outlast a lease. One
/// statement renews them all, since a burst can have a thousand waiting purchases.
async fn renew_leases(store: Store, lease_ttl: Duration, shutdown: CancellationToken) {
    let renew = || async {
        let renewed = store.renew().await;
        // If the clock was set back, some leases end too far ahead.
        let shortened = store.shorten_leases().await;
        renewed.and(shortened)
    };
    repeat(lease_ttl / RENEWALS_PER_LEASE_TTL, shutdown, renew).await;
}

/// Keeps the write connections open. Opening them on demand would serialize a burst's buyers, and hide the
/// race condition that the shop demonstrates (decision 0029).
async fn keep_writers_open(db: Db, shutdown: CancellationToken) {
    repeat(OPEN_WRITERS_INTERVAL, shutdown, || db.open_writers()).await;
}

/// Gives background purchases the same grace period at shutdown as requests. Recovery finishes the rest.
async fn drain_at_shutdown(tasks: Tasks, shutdown: CancellationToken) {
    shutdown.cancelled().await;
    tasks.drain(DRAIN).await;
}

/// A readiness check that fails if inventory has no lock server configured for this strategy. It passes if
/// inventory does not respond, because inventory's own readiness check covers that.
async fn check_strategy_support(inventory: Peer, strategy: Strategy) -> Result<(), String> {
    let request = inventory.get("/v1/strategies").timeout(STRATEGY_CHECK_TIMEOUT);
    match request.send::<StrategyList>().await {
        Ok(response) if !response.body.strategies.contains(&strategy) => Err(format!(
            "inventory has no server for --strategy {strategy}: start both with the same strategy"
        )),
        _ => Ok(()),
    }
}
