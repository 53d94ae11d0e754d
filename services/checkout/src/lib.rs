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

use guard::{Guards, fence};
use service_kit::server::DRAIN;
use service_kit::{Faults, HttpService, Peer, Running, Starting, Tasks, http_client, repeat};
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
/// Shorter than the time after which the pool closes an idle connection.
const OPEN_WRITERS_EVERY: Duration = Duration::from_secs(20);

/// Connects to the database and builds a [`Checkout`], without starting the HTTP server or the workers.
pub async fn assemble(config: &Config, shutdown: &CancellationToken) -> anyhow::Result<Checkout> {
    let service = &config.service;
    let budget = config.lock_wait + config.budget;
    let driving = Driving {
        // The UUID keeps a restarted process from renewing its predecessor's leases.
        claimed_by: format!("{}/{}", service.instance, uuid::Uuid::now_v7()),
        claim_ttl: config.recovery_stale,
        // A driver runs for at most its budget plus its remaining steps, one of which waits for a lock.
        silence_max: budget + config.lock_wait + CALL_WORK_MAX * 4,
    };
    let http = http_client();
    let guards = config.locks.guards(&service.instance);
    let admission = AdmissionControl::start(shutdown.clone());
    #[expect(deprecated, reason = "the deprecated fields need values")]
    Ok(Checkout {
        store: Store::open(&service.database_url, driving).await?,
        inventory: Peer::new(&http, "inventory", &config.inventory_urls, config.call_timeout)?
            .only_to("inventory"),
        billing: Peer::new(&http, "billing", &config.billing_urls, config.call_timeout)?.only_to("billing"),
        sold_out: SoldOut::default(),
        sold: mpsc::channel(1).0,
        faults: Faults::new(service.enable_faults, &FAULT_POINTS),
        tasks: Tasks::default(),
        beginning: admission.instance_permits(),
        entrance: admission.clone(),
        admission,
        mutexes: guards.mutexes(),
        guards,
        lock_wait: config.lock_wait,
        settings: Settings {
            default_strategy: config.strategy,
            budget,
            hold_ttl: config.hold_ttl,
            lock_call_timeout: config.lock_wait + CALL_WORK_MAX,
        },
        answer_of: domain::response::answer_of,
        shutdown: shutdown.clone(),
    })
}

/// Starts an instance: migrates the database, listens, continues unfinished purchases. It stops when
/// `shutdown` is cancelled.
///
/// # Errors
/// The address is taken, the database cannot be reached, or an instance with another lock cluster uses it.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(start_parts(config, shutdown))
}

async fn start_parts(config: Config, shutdown: CancellationToken) -> anyhow::Result<Running> {
    let listener = service_kit::bind(config.service.listen)?;
    let mut checkout = assemble(&config, &shutdown).await?;
    for peer in [&checkout.inventory, &checkout.billing] {
        peer.instances().log_as(&config.service.instance);
    }
    checkout.guards.require_one_cluster(&checkout.store.db, None).await?;
    let (sold, captures) = mpsc::channel(captures::QUEUE_MAX);
    checkout.sold = sold;
    let mut http = HttpService::new("checkout", &config.service.instance);
    let strategy = config.strategy;
    if strategy.server().is_some_and(|server| server != Server::LockCluster) {
        http = http.ready_if("strategy", checkout.inventory.clone(), move |inventory| {
            is_offered(inventory, strategy)
        });
    }
    checkout.guards.register(&http.metrics);
    checkout.admission.register(&http.metrics);
    let router = http
        .faults(checkout.faults.clone())
        .ready_if("database", checkout.store.db.clone(), |db| async move { db.ping().await })
        .ready_if("locks", checkout.guards.clone(), Guards::ready)
        .calls(checkout.inventory.clone())
        .calls(checkout.billing.clone())
        .router(http::routes().with_state(checkout.clone()).split_for_parts());

    // Renew the leases, because a lock wait can outlast one. One statement renews all of this process's
    // leases, since a burst can have a thousand waiting purchases.
    let store = checkout.store.clone();
    let renewal = repeat(config.recovery_stale / 3, shutdown.clone(), move || {
        let store = store.clone();
        async move { store.renew().await.and(store.shorten_leases().await) }
    });
    // Keep the write connections open. Opening them on demand would serialize a burst's buyers, and hide the
    // race (decision 0029).
    let db = checkout.store.db.clone();
    let connections = repeat(OPEN_WRITERS_EVERY, shutdown.clone(), move || {
        let db = db.clone();
        async move { db.open_writers().await }
    });
    checkout.tasks.spawn(fence::delete_all_unused(checkout.store.db.clone()));
    let recovery =
        Recovery::new(checkout.clone(), config.recovery_every, config.recovery_parallel.into()).run();
    // At shutdown, background purchases get the same grace period as requests. Recovery finishes the rest.
    let tasks = checkout.tasks.clone();
    let stopping = shutdown.clone();
    let drives = async move {
        stopping.cancelled().await;
        tasks.drain(DRAIN).await;
    };
    Ok(service_kit::serve(listener, router, config.service.hosts, shutdown)
        .also(tokio::spawn(renewal))
        .also(tokio::spawn(connections))
        .also(tokio::spawn(recovery))
        .also(tokio::spawn(captures::run(checkout.clone(), captures)))
        .also(tokio::spawn(checkout.admission.clone().report(config.service.instance)))
        .also(tokio::spawn(drives))
        .finally(async move {
            checkout.guards.close().await;
            checkout.store.db.close().await;
        }))
}

/// A readiness check that fails if inventory has no lock server configured for this strategy. It passes if
/// inventory does not respond, because inventory's own readiness check covers that.
async fn is_offered(inventory: Peer, strategy: Strategy) -> Result<(), String> {
    match inventory.get("/v1/strategies").timeout(Duration::from_secs(1)).send::<StrategyList>().await {
        Ok(offered) if !offered.body.strategies.contains(&strategy) => Err(format!(
            "inventory has no server for --strategy {strategy}: start both with the same strategy"
        )),
        _ => Ok(()),
    }
}
