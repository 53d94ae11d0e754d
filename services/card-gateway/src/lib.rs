//! A simulated payment gateway: the external company that charges cards.
//!
//! It keeps a ledger in its own database, which tells the audit how often a buyer was really charged. There
//! is one instance, as a shop has one gateway.
//!
//! Two properties of real gateways make it hard to charge a buyer exactly once:
//!
//! * The gateway does not know purchases. It recognizes a retry by its idempotency key only; a new key is a
//!   new charge.
//! * Its responses can be late, lost, or a 5xx. The test cards (`domain/card.rs`) simulate that, and so do
//!   the fault points `gateway.before-charge` and `gateway.after-charge`.

mod config;
mod domain;
mod http;
mod store;

use std::time::Duration;

use database_ids::{Partners, Service};
use service_core::faults::Faults;
use service_db::Db;
use service_kit::server::{Running, Starting};
use service_kit::service::HttpService;
use service_kit::tasks::Tasks;
use tokio_util::sync::CancellationToken;

pub use config::Config;
pub use store::MIGRATIONS;

use crate::domain::ledger::Ledger;
use crate::store::Store;

/// How long the shutdown waits for calls whose callers have disconnected.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Starts a gateway: migrates its ledger and listens. It stops when `shutdown` is cancelled.
///
/// # Errors
/// The address is taken, or the database cannot be reached.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(serve(config, shutdown))
}

async fn serve(config: Config, shutdown: CancellationToken) -> anyhow::Result<Running> {
    let Config { service, late } = config;
    let listener = service_kit::server::bind(service.listen)?;
    let db = Db::connect(&service.database_url, store::MIGRATIONS).await?;
    let partners = Partners::open(Service::Gateway, &db, &service).await?;

    let faults = Faults::new(service.enable_faults, &http::FAULT_POINTS);
    let ledger = Ledger { store: Store::new(db.clone()) };
    let tasks = Tasks::default();
    let state =
        http::AppState { ledger, tasks: tasks.clone(), faults: faults.clone(), slow_card_delay: late };
    let http = HttpService::new("gateway", &service.instance)
        .faults(faults)
        .ready_if("database", db.clone(), |db| async move { db.ping().await })
        .with_long_bodies(&["/v1/captures/many", "/v1/ledger/lookup"]);
    let router = partners.protect(http).router(http::routes().with_state(state).split_for_parts());

    let partner_watch = tokio::spawn(partners.watch(Vec::new(), shutdown.clone()).await);
    let running = service_kit::server::serve(listener, router, service.hosts, shutdown).also(partner_watch);
    Ok(running.finally(async move {
        tasks.drain(SHUTDOWN_GRACE).await;
        db.close().await;
    }))
}
