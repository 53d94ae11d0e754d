//! What billing decides.
//!
//! | module | what it contains |
//! |---|---|
//! | [`payment`] | the statuses of a payment, and what each request does to them |
//! | [`begin`] | the critical section: one payment per id |
//! | [`payments`] | executes a request for one payment: writes its row before the card gateway is called |
//! | [`create`] | makes the first row of a payment |
//! | [`resume`] | continues a payment from its saved status: retries and voids |
//! | [`lease`] | how long a payment is left to the task that works on it |
//! | [`calls`] | the three calls to the card gateway, their keys, and what each answer means |
//! | [`captures`] | captures many payments with one call |
//! | [`gateway`] | repeats a call until the card gateway answers |
//! | [`refund`] | refunds |
//! | [`log`] | the log lines about purchases |
//! | [`error`] | why a request failed |

mod begin;
mod calls;
mod captures;
mod create;
pub(crate) mod error;
pub(crate) mod gateway;
mod lease;
mod log;
pub(crate) mod payment;
pub(crate) mod payments;
pub(crate) mod refund;
mod resume;

use std::time::Duration;

use guard::Guards;
use service_kit::{Faults, Peer, Tasks};
use ticketing_types::{CallContext, ChargeStrategy, PaymentKey};

use crate::store::Store;

pub(crate) const FAULT_POINTS: [&str; 3] = [CRITICAL_SECTION, AFTER_AUTHORIZE, AFTER_CAPTURE];
/// Between the read and the write of a request.
const CRITICAL_SECTION: &str = "billing.critical-section";
/// The gateway has answered, and nothing is recorded yet. An injected error is returned after the record.
const AFTER_AUTHORIZE: &str = "billing.after-authorize";
const AFTER_CAPTURE: &str = "billing.after-capture";

/// An instance of billing. Clones share its parts.
#[derive(Debug, Clone)]
pub(crate) struct Payments {
    pub(crate) store: Store,
    pub(crate) gateway: Peer,
    /// The timeout of the first try of a call to the gateway.
    pub(crate) gateway_timeout: Duration,
    pub(crate) guards: Guards,
    /// How long a request waits for the lock of its payment.
    pub(crate) lock_wait: Duration,
    pub(crate) faults: Faults,
    pub(crate) tasks: Tasks,
}

/// How a request is executed.
#[derive(Debug, Clone)]
pub(crate) struct Terms {
    pub(crate) context: CallContext,
    pub(crate) charge_strategy: ChargeStrategy,
    pub(crate) payment_key: PaymentKey,
}
