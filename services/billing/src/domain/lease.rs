//! The duration and validity of a payment's lease.
//!
//! A task *claims* a payment before it calls the gateway: it stores a lease in the column `claimed_until`.
//! The lease expires, so another task can continue the payment after a crash.

use std::time::Duration;

use timestamp::Timestamp;

/// The duration of a new lease. It exceeds all short attempts of a gateway call together.
const TTL: Duration = Duration::from_secs(6);
/// The longest timeout of a gateway attempt. The lease is extended to cover it.
pub(super) const ATTEMPT_TIMEOUT_MAX: Duration = Duration::from_secs(15);

/// Returns the expiry of a lease that starts now.
pub(super) fn new_expiry() -> Timestamp {
    Timestamp::now() + TTL
}

/// Whether a lease is still held. If the clock was set back, `expiry` can be hours away.
/// No real lease is that long, so it counts as expired.
pub(super) fn is_valid(expiry: Timestamp, now: Timestamp) -> bool {
    let latest_plausible_expiry = now + TTL + ATTEMPT_TIMEOUT_MAX;
    now < expiry && expiry <= latest_plausible_expiry
}
