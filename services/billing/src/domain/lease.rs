//! How long a claim lasts.
//!
//! A *claim* is a note in a payment's row that a task is calling the card gateway for it, and until
//! when. It ends by itself, so another task can continue the payment after a crash.

use std::time::Duration;

use chrono::{DateTime, Utc};

/// The length of a new claim: longer than all short tries of a call together.
const USUAL: Duration = Duration::from_secs(6);
/// The longest try of a call. The claim is extended for it.
pub(super) const LONGEST_TRY: Duration = Duration::from_secs(15);

/// Returns the end of a claim that begins now.
pub(super) fn new_end() -> DateTime<Utc> {
    Utc::now() + USUAL
}

/// Whether a claim with this end still counts. If the clock was set back, the end can be hours away.
/// No real claim is that long, so such a claim does not count.
pub(super) fn is_valid(end: DateTime<Utc>, now: DateTime<Utc>) -> bool {
    now < end && end <= now + USUAL + LONGEST_TRY
}
