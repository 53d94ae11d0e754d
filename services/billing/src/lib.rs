//! Billing: authorizes, captures, voids and refunds payments.
//!
//! By default it charges once, by combining retries with deduplication. A double charge has two possible
//! causes:
//!
//! 1. **Concurrent duplicates.** Two requests both read, find no payment, and charge. A lock with a fenced
//!    write prevents that, and so does a unique constraint (`domain/begin.rs`). `Charge-Strategy: none` shows
//!    what happens without them.
//! 2. **A lost response.** The request is retried. The payment gateway deduplicates it only if both attempts
//!    have the same idempotency key (`domain/calls.rs`). `Payment-Key: fresh` shows what happens otherwise.
//!
//! If the gateway does not respond, the outcome is unknown. Billing retries a few times, then returns 503
//! `payment-unknown`. A retry with the same id, or the reconciler, repeats the call. An unknown outcome is
//! never treated as a decline.
//!
//! | folder | responsibility |
//! |---|---|
//! | `http/` | request handlers |
//! | `domain/` | business logic |
//! | `store/` | SQL |
//! | `workers/` | the reconciler, which resolves payments with an unknown outcome |

mod config;
mod domain;
mod http;
mod store;
mod workers;

use std::time::Duration;

use database_ids::{Partners, Service};
use guard::{Guards, fence};
use service_core::faults::Faults;
use service_db::Db;
use service_kit::peer::Peer;
use service_kit::server::{Running, Starting};
use service_kit::service::HttpService;
use service_kit::tasks::Tasks;
use tokio_util::sync::CancellationToken;

pub use config::Config;
pub use store::MIGRATIONS;

use domain::gateway::SHORT_TIMEOUT;
use domain::{FAULT_POINTS, Payments};
use workers::reconciler::Reconciler;

/// The grace period for payments in flight, after everything else has stopped.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Starts an instance: migrates the database, serves HTTP, and reconciles unfinished payments. It stops when
/// `shutdown` is cancelled.
///
/// # Errors
/// The address is taken, the database cannot be reached, or an instance with another lock cluster uses it.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(start_instance(config, shutdown))
}

async fn start_instance(config: Config, shutdown: CancellationToken) -> anyhow::Result<Running> {
    let Config {
        service,
        strategy,
        locks,
        lock_wait,
        gateway_urls,
        gateway_timeout,
        settle_after,
        settle_every,
    } = config;

    // Connect to the dependencies.
    let listener = service_kit::server::bind(service.listen)?;
    let db = Db::connect(&service.database_url, store::MIGRATIONS).await?;
    let partners = Partners::open(Service::Billing, &db, &service).await?;
    let gateway = Peer::new(&service_kit::client::http_client(), "gateway", &gateway_urls, SHORT_TIMEOUT)?
        .only_to("gateway")
        .checked_with(partners.clone());
    gateway.instances().log_as(&service.instance);
    let guards = locks.guards(&service.instance);
    guards.require_one_cluster(&db, None).await?;
    let payments = Payments {
        store: store::Store::new(db.clone()),
        gateway,
        guards: guards.clone(),
        lock_wait,
        gateway_timeout: gateway_timeout.unwrap_or(SHORT_TIMEOUT),
        faults: Faults::new(service.enable_faults, &FAULT_POINTS),
        tasks: Tasks::default(),
    };

    // Build the HTTP API, with its metrics and readiness checks.
    let state = http::AppState { payments: payments.clone(), default_strategy: strategy };
    let http = HttpService::new("billing", &service.instance);
    guards.register(&http.metrics);
    let http = http
        .faults(payments.faults.clone())
        .ready_if("database", db.clone(), |db| async move { db.ping().await })
        .ready_if("locks", guards.clone(), Guards::ready)
        .calls(payments.gateway.clone())
        .with_long_bodies(&["/v1/captures", "/v1/audit-records"]);
    let router = partners.protect(http).router(http::routes().with_state(state).split_for_parts());

    // Start the background work.
    let partner_watch = tokio::spawn(partners.watch(vec![payments.gateway.clone()], shutdown.clone()).await);
    let tasks = payments.tasks.clone();
    tasks.spawn(fence::delete_all_unused(db.clone()));
    let reconciler = Reconciler { payments, stale_after: settle_after, scan_interval: settle_every };
    let reconciler = tokio::spawn(reconciler.run(shutdown.clone()));

    let cleanup = async move {
        tasks.drain(SHUTDOWN_GRACE).await;
        guards.close().await;
        db.close().await;
    };
    Ok(service_kit::server::serve(listener, router, service.hosts, shutdown)
        .also(partner_watch)
        .also(reconciler)
        .finally(cleanup))
}
