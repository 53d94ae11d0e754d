//! Distinguishes a failure of billing's lock from a retry with a fresh payment key, that is, a new
//! idempotency key for the payment gateway.
//!
//! The round that delivers each payment twice uses fresh keys, so that only the lock protects the money. If
//! the payment gateway responds late in that round, billing retries, and the fresh key charges the card
//! again. No lock can prevent this, so the round is *unknown*, but only if the audit traces every extra
//! charge to a retry.

use ticketing_types::audit::Invariant;
use ticketing_types::audit::InvariantId::{I3, I4, I11};
use ticketing_types::plural;

use super::checks::CheckId;
use super::guarantees::lock_is_enough;
use super::invariants::unknown;
use crate::{Evidence, Race};

/// Whether the round was meant to test a lock, but retries caused all of its extra charges.
pub(super) fn explain_all_charges(evidence: &Evidence) -> bool {
    matches!(evidence.race, Race::DoubleClick | Race::DuplicatePayment)
        && evidence.audits().any(|audit| audit.charged_by_retries > 0)
        && evidence.audits().all(|audit| audit.double_charged <= audit.charged_by_retries)
}

/// Whether only the lock should have protected the money, but retries caused all wrong charges.
pub(super) fn have_invalidated_round(evidence: &Evidence) -> bool {
    let other_damage = evidence.increase(|audit| audit.charged_without_ticket + audit.ticket_without_charge);
    lock_is_enough(evidence) && explain_all_charges(evidence) && other_damage == 0
}

/// Whether a second charge of one payment makes this check fail.
pub(super) fn can_fail_check(id: &CheckId) -> bool {
    matches!(id, CheckId::Invariant(I3 | I4 | I11))
}

/// Returns the *unknown* result that explains why the round could not test the lock.
pub(super) fn check(evidence: &Evidence) -> Invariant {
    unknown(format!(
        "the payment gateway's responses were late or lost, so billing retried with a fresh key and made {}, \
         which no lock can prevent",
        plural(evidence.increase(|audit| audit.charged_by_retries), "extra charge")
    ))
}
