//! What inventory decides, without HTTP and without SQL.
//!
//! | module | what it contains |
//! |---|---|
//! | [`last_ticket_race`] | places a hold: the critical section, with the race |
//! | [`request`] | a request for a hold |
//! | [`place_hold`] | gives a retry the hold of its first request |
//! | [`locking`], [`sold_out`] | waits for the lock while seats are free |
//! | [`read`] | reads the stock of a cart |
//! | [`cart`] | decides whether a cart can be held, and adds up its price |
//! | [`holds`] | ends holds: confirm, release, expire |
//! | [`observing`] | shows the steps of that section to the presenter, and counts them |
//! | [`error`] | why a request failed |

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
use service_kit::{Faults, Tasks};

use crate::store::Store;

/// An instance of inventory. Clones share its parts.
#[derive(Clone, Debug)]
pub(crate) struct Inventory {
    pub(crate) store: Store,
    pub(crate) guards: Guards,
    pub(crate) waiters: sold_out::Waiters,
    pub(crate) faults: Faults,
    pub(crate) settings: Settings,
    pub(crate) tasks: Tasks,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// How long a hold lasts if the request does not say.
    pub(crate) hold_ttl: Duration,
    /// How long a request waits for its lock.
    pub(crate) lock_wait: Duration,
}

pub(crate) const FAULT_POINTS: [&str; 3] = [CRITICAL_SECTION, AFTER_HOLD, AFTER_CONFIRM];
/// Between the read and the write of the section.
const CRITICAL_SECTION: &str = "inventory.critical-section";
/// The seats are held, and the client has no answer yet.
const AFTER_HOLD: &str = "inventory.after-hold";
/// The seats are sold, and the client has no answer yet.
const AFTER_CONFIRM: &str = "inventory.after-confirm";
