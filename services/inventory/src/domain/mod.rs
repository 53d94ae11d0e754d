//! Inventory's business logic, without HTTP or SQL.
//!
//! | module | what it contains |
//! |---|---|
//! | [`last_ticket_race`] | places a hold: the critical section, with the race |
//! | [`request`] | a request for a hold |
//! | [`place_hold`] | idempotency: a retry gets the hold of its first request |
//! | [`locking`], [`sold_out`] | acquires a cart's locks, and stops waiting if an event sells out |
//! | [`read`] | reads the stock of a cart |
//! | [`cart`] | decides whether a cart can be held, and adds up its price |
//! | [`holds`] | ends holds: confirm, release, expire |
//! | [`observing`] | breakpoints, logs and metrics for the critical section |
//! | [`error`] | why a request failed |
//!
//! A *hold* reserves the seats of a cart for a short time, while the buyer pays.

pub(crate) mod cart;
pub(crate) mod error;
pub(crate) mod holds;
pub(crate) mod last_ticket_race;
pub(crate) mod locking;
mod observing;
pub(crate) mod place_hold;
mod read;
pub(crate) mod request;
pub(crate) mod sold_out;

use std::time::Duration;

use guard::Guards;
use service_core::faults::Faults;
use service_kit::tasks::Tasks;

use crate::store::Store;

/// The shared state of an inventory instance.
#[derive(Clone, Debug)]
pub(crate) struct Inventory {
    pub(crate) store: Store,
    /// Acquires the locks that a strategy needs.
    pub(crate) guards: Guards,
    pub(crate) notifier: sold_out::SoldOutNotifier,
    pub(crate) faults: Faults,
    pub(crate) settings: Settings,
    /// Runs work that must finish even if its client disconnects.
    pub(crate) tasks: Tasks,
}

/// The part of the configuration that the business logic uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// The default TTL of a hold.
    pub(crate) hold_ttl: Duration,
    /// How long a request waits for its lock.
    pub(crate) lock_wait: Duration,
}

/// The places at which an experiment can inject a delay, an error or a crash.
pub(crate) const FAULT_POINTS: [&str; 3] = [CRITICAL_SECTION, AFTER_HOLD, AFTER_CONFIRM];
/// Between the read and the write of the section.
const CRITICAL_SECTION: &str = "inventory.critical-section";
/// After the seats are held, before the response is sent.
const AFTER_HOLD: &str = "inventory.after-hold";
/// After the seats are sold, before the response is sent.
const AFTER_CONFIRM: &str = "inventory.after-confirm";
