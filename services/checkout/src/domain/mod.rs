//! Checkout's business logic, without routes or SQL.
//!
//! | module | what it contains |
//! |---|---|
//! | [`purchase`] | a purchase's order, strategies and progress |
//! | [`saga`] | the steps of a purchase, as a pure state machine |
//! | [`buy`] | the request to buy, and its retries |
//! | `cancel` | the request to cancel |
//! | [`admission`] | admission control: queues new purchases until the shop can finish them |
//! | [`begin`] | the critical section: one purchase per buyer and key |
//! | [`driver`] | runs the steps of a purchase and saves it |
//! | [`steps`] | each step as a call to inventory or billing |
//! | [`rejection`] | why a step was rejected |
//! | `response` | the HTTP response that is stored with a purchase |
//! | `deferred_capture` | leaves the payment's capture to a worker |
//! | `log` | the log lines about purchases |
//! | `stepping` | a purchase that the presenter runs step by step |
//! | [`sold_out`] | a cache of sold-out events |
//! | [`error`] | why a request failed |

pub mod admission;
pub mod begin;
pub mod buy;
mod cancel;
pub(crate) mod deferred_capture;
pub mod driver;
pub mod error;
mod log;
pub mod purchase;
pub mod rejection;
pub(crate) mod response;
pub mod saga;
pub mod sold_out;
mod stepping;
pub mod steps;

use std::time::Duration;

use guard::Guards;
use service_core::faults::Faults;
use service_kit::peer::Peer;
use service_kit::tasks::Tasks;
use ticketing_types::{HoldTtlMs, Strategy};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::store::Store;
use admission::AdmissionControl;
use purchase::Purchase;

/// Checkout's fault injection hooks, where an experiment can delay or fail a purchase.
pub const FAULT_POINTS: [&str; 6] = [
    begin::CRITICAL_SECTION,
    steps::AFTER_HOLD,
    steps::AFTER_AUTHORIZE,
    steps::AFTER_CONFIRM,
    steps::AFTER_CAPTURE,
    steps::PAYMENT_REQUEST,
];

/// The shared state of a checkout instance.
#[derive(Debug, Clone)]
pub struct Checkout {
    pub store: Store,
    pub inventory: Peer,
    pub billing: Peer,
    pub sold_out: sold_out::SoldOut,
    /// The capture worker's queue of sold purchases. It is closed while no worker runs.
    pub sold: mpsc::Sender<Purchase>,
    pub faults: Faults,
    /// The purchases that this instance runs for its clients.
    pub tasks: Tasks,
    pub admission: AdmissionControl,
    /// The locks that protect the critical section in [`begin`].
    pub guards: Guards,
    /// The wait timeout for an idempotency key's lock.
    pub lock_wait: Duration,
    pub settings: Settings,
    pub shutdown: CancellationToken,
}

/// The defaults and timeouts of a purchase.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// For requests that name no strategy.
    pub default_strategy: Strategy,
    /// How long a request waits for admission, and then again for its purchase.
    pub budget: Duration,
    /// How long inventory reserves a purchase's seats.
    pub hold_ttl: HoldTtlMs,
    /// The timeout of a call that waits for a lock. It covers the wait and the work: with a shorter timeout,
    /// each retry would start again at the back of the lock's queue.
    pub lock_call_timeout: Duration,
}
