//! Inventory: events with their stock, holds and tickets.
//!
//! This service has the race that the project is about. Two buyers want the last ticket. Both read
//! `available = 1`, both find that enough, and both write `available = 0` and a hold. The function `section`
//! in `domain/last_ticket_race.rs` contains this read-then-write. It is the same for every strategy; what
//! differs is the lock around it, and what the write checks.
//!
//! Sold tickets are counted: a ticket is a row. `available` is the only stored number, and can go wrong.
//! `available`, held and sold seats add up to the capacity as long as no write was lost.
//!
//! A hold is placed once and ends once: it is confirmed, released or expires (`domain/holds.rs`). Every
//! request can be repeated, because the client chooses the ids.
//!
//! `http/` parses requests and answers them, `domain/` decides, `store/` contains the SQL.
//!
//! An instance that cannot acquire locks is not ready. The front door prefers instances that are, but uses
//! the others if there is none: they can show events, confirm holds, and sell under the strategies without
//! locks.

mod config;
mod domain;
mod http;
mod store;

use std::time::Duration;

use guard::{Guards, ServerProbe, ShopRun};
use service_kit::{Faults, HttpService, Running, Starting, Tasks, repeat};
use tokio_util::sync::CancellationToken;

pub use config::Config;
pub use store::MIGRATIONS;

use crate::domain::sold_out::Waiters;
use crate::domain::{FAULT_POINTS, Inventory, Settings};
use crate::store::Store;

/// How long critical sections may continue after everything else has stopped.
const LAST_SECTIONS: Duration = Duration::from_millis(500);

/// Starts an instance: migrates the database, listens, returns the seats of expired holds. It stops when
/// `shutdown` is cancelled.
///
/// # Errors
/// The address is taken, the database cannot be reached, or an instance with another lock cluster uses it.
pub fn start(config: Config, shutdown: CancellationToken) -> Starting {
    start_in(None, config, shutdown)
}

/// Does the same as [`start`]. As a part of a whole `shop`, the instance refuses a database on which another
/// shop is running.
///
/// # Errors
/// The same errors as [`start`].
pub fn start_in(shop: Option<ShopRun>, config: Config, shutdown: CancellationToken) -> Starting {
    Box::pin(start_parts(shop, config, shutdown))
}

async fn start_parts(
    shop: Option<ShopRun>,
    config: Config,
    shutdown: CancellationToken,
) -> anyhow::Result<Running> {
    let Config { service, guard, hold_ttl, expiry_every } = config;
    let listener = service_kit::bind(service.listen)?;
    let store = Store::connect(&service.database_url).await?;
    let guards = guard.guards(&service.instance, store.highest_token().await?, store.db.clone())?;
    guards.require_one_cluster(&store.db, shop).await?;
    let inventory = Inventory {
        store: store.clone(),
        guards: guards.clone(),
        waiters: Waiters::default(),
        faults: Faults::new(service.enable_faults, &FAULT_POINTS),
        settings: Settings { hold_ttl, lock_wait: guard.lock_wait },
        tasks: Tasks::default(),
    };
    let state = http::AppState { inventory: inventory.clone(), default_strategy: guard.strategy };
    let mut http = HttpService::new("inventory", &service.instance);
    if let Some(probe) = guard.server_probe(&service.instance)? {
        http = http.ready_if("strategy", probe, ServerProbe::run);
    }
    guards.register(&http.metrics);
    let router = http
        .faults(inventory.faults.clone())
        .ready_if("database", store.clone(), |store| async move { store.db.ping().await })
        .ready_if("locks", guards.clone(), Guards::ready)
        .router(http::routes().with_state(state).split_for_parts());

    let tasks = inventory.tasks.clone();
    // Every instance returns the seats of holds whose time is over. The update of a hold's row decides which
    // one ends it.
    let expiry = repeat(expiry_every, shutdown.clone(), move || {
        let inventory = inventory.clone();
        async move { inventory.expire().await }
    });
    Ok(service_kit::serve(listener, router, service.hosts, shutdown).also(tokio::spawn(expiry)).finally(
        async move {
            tasks.drain(LAST_SECTIONS).await;
            guards.close().await;
            store.db.close().await;
        },
    ))
}
