//! Billing's business logic.
//!
//! | module | what it contains |
//! |---|---|
//! | [`payment`] | the statuses of a payment, and what each request does to them |
//! | [`begin`] | the critical section: one payment per id |
//! | [`payments`] | executes a request for one payment: writes its row, then calls the gateway |
//! | [`create`] | builds a payment's first row |
//! | [`resume`] | continues a payment from its saved status: retries and voids |
//! | [`lease`] | how long a task owns the payment that it works on |
//! | [`calls`] | the three gateway calls, their idempotency keys, and what each response means |
//! | [`captures`] | captures many payments with one call |
//! | [`gateway`] | the payment gateway client, with timeouts and retries |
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
use service_core::faults::Faults;
use service_kit::peer::Peer;
use service_kit::tasks::Tasks;
use ticketing_types::{CallContext, ChargeStrategy, PaymentKey};

use crate::store::Store;

/// The places at which an experiment can inject a delay, an error or a crash.
pub(crate) const FAULT_POINTS: [&str; 3] = [CRITICAL_SECTION, AFTER_AUTHORIZE, AFTER_CAPTURE];
/// Before a request writes the status that announces its gateway call.
const CRITICAL_SECTION: &str = "billing.critical-section";
/// After the gateway call, before its result is recorded. An injected error is returned only after recording.
const AFTER_AUTHORIZE: &str = "billing.after-authorize";
/// Like [`AFTER_AUTHORIZE`], for a capture.
const AFTER_CAPTURE: &str = "billing.after-capture";

/// The shared state of a billing instance.
#[derive(Debug, Clone)]
pub(crate) struct Payments {
    pub(crate) store: Store,
    /// The payment gateway's HTTP client.
    pub(crate) gateway: Peer,
    /// The timeout of a gateway call's first attempt.
    pub(crate) gateway_timeout: Duration,
    /// Acquires the lock that a charge strategy needs.
    pub(crate) guards: Guards,
    /// The lock wait timeout.
    pub(crate) lock_wait: Duration,
    pub(crate) faults: Faults,
    /// Runs work that must finish even if its client disconnects.
    pub(crate) tasks: Tasks,
}

/// A request's context, and the strategies that apply to it.
#[derive(Debug, Clone)]
pub(crate) struct Terms {
    /// The headers that are propagated between services.
    pub(crate) context: CallContext,
    /// How concurrent duplicates are kept from saving the payment twice.
    pub(crate) charge_strategy: ChargeStrategy,
    /// Whether the retries of a gateway call reuse its idempotency key.
    pub(crate) payment_key: PaymentKey,
}
