//! Inventory: events with their stock, holds and tickets.
//!
//! This service has the race that the project is about. Two buyers want the last ticket. Both read
//! `available = 1`, and both write `available = 0` and a hold. `domain/last_ticket_race.rs` contains this
//! read-then-write. It is the same for every strategy; only the lock around it and the write's check differ.
//!
//! Held and sold seats are computed from rows. Only `available` is a stored counter, so only it can suffer a
//! lost update. As long as no update is lost, the three add up to the capacity.
//!
//! A hold is placed once and ends once: it is confirmed, is released, or expires (`domain/holds.rs`).
//! Requests are idempotent, because the client chooses the ids.
//!
//! `http/` has the request handlers, `domain/` the business logic, and `store/` the SQL.
//!
//! An instance that cannot acquire locks fails its readiness check. It can still show events, confirm holds,
//! and sell with strategies that take no lock, so the box office uses it if no instance is ready.

mod config;
mod domain;
mod http;
mod store;

use std::time::Duration;

use database_ids::{Partners, Service};
use guard::{Guards, ServerProbe, ShopRun};
use service_core::faults::Faults;
use service_core::log_rules::CONTEXT;
use service_kit::server::{Running, Starting};
use service_kit::service::HttpService;
use service_kit::tasks::{Tasks, repeat};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

pub use config::Config;
pub use store::MIGRATIONS;

use crate::domain::sold_out::SoldOutNotifier;
use crate::domain::{FAULT_POINTS, Inventory, Settings};
use crate::store::Store;

/// How long critical sections may continue after everything else has stopped.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Starts an instance: migrates the database, serves HTTP, and frees the seats of expired holds. It stops
/// when `shutdown` is cancelled.
///
/// # Errors
/// The address is taken, the database cannot be reached, or an instance with another lock cluster uses it.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    start_in(None, config, shutdown)
}

/// Like [`start`], but as part of a whole `shop`. Startup then fails if another shop is running on the same
/// database.
///
/// # Errors
/// The same errors as [`start`].
pub fn start_in(shop: Option<ShopRun>, config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(start_instance(shop, config, shutdown))
}

async fn start_instance(
    shop: Option<ShopRun>,
    config: Config,
    shutdown: CancellationToken,
) -> anyhow::Result<Running> {
    let Config { service, guard, hold_ttl, expiry_every } = config;

    // Connect to the dependencies.
    let listener = service_kit::server::bind(service.listen)?;
    let store = Store::connect(&service.database_url).await?;
    let partners = Partners::open(Service::Inventory, &store.db, &service).await?;
    let token_floor = store.highest_token().await?;
    let guards = guard.guards(&service.instance, token_floor, store.db.clone())?;
    guards.require_one_cluster(&store.db, shop).await?;
    let inventory = Inventory {
        store: store.clone(),
        guards: guards.clone(),
        notifier: SoldOutNotifier::default(),
        faults: Faults::new(service.enable_faults, &FAULT_POINTS),
        settings: Settings { hold_ttl, lock_wait: guard.lock_wait },
        tasks: Tasks::default(),
    };

    // Build the HTTP API, with its metrics and readiness checks.
    let state = http::AppState { inventory: inventory.clone().into(), default_strategy: guard.strategy };
    let mut http = HttpService::new("inventory", &service.instance);
    if let Some(probe) = guard.server_probe(&service.instance)? {
        http = http.ready_if("strategy", probe, ServerProbe::run);
    }
    guards.register(&http.metrics);
    let http = http
        .faults(inventory.faults.clone())
        .ready_if("database", store.clone(), |store| async move { store.db.ping().await })
        .ready_if("locks", guards.clone(), Guards::ready);
    let router = partners.protect(http).router(http::routes().with_state(state).split_for_parts());

    let tasks = inventory.tasks.clone();
    // Every instance runs the expiry worker. A conditional update ensures that only one ends each hold.
    let expiry_worker = repeat(expiry_every, shutdown.clone(), move || {
        let inventory = inventory.clone();
        async move { inventory.expire().await }
    });
    let expiry_span = tracing::error_span!(target: CONTEXT, "expiry", service.instance = service.instance);

    let cleanup = async move {
        tasks.drain(SHUTDOWN_GRACE).await;
        guards.close().await;
        store.db.close().await;
    };
    let partner_watch = tokio::spawn(partners.watch(Vec::new(), shutdown.clone()).await);
    let server = service_kit::server::serve(listener, router, service.hosts, shutdown).also(partner_watch);
    Ok(server.also(tokio::spawn(expiry_worker.instrument(expiry_span))).finally(cleanup))
}
