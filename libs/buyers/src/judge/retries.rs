//! Distinguishes a failure of billing's lock from a retry with a fresh payment key, that is, a new
//! idempotency key for the payment gateway.
//!
//! The round that delivers each payment twice uses fresh keys, so that only the lock protects the money. If
//! the payment gateway responds late in that round, billing retries, and the fresh key charges the card
//! again. No lock can prevent this, so the round is *unknown*, but only if the audit traces every extra
//! charge to a retry.

use ticketing_types::audit::Invariant;
use ticketing_types::plural;

use super::checks::unknown;
use super::promises::lock_is_enough;
use crate::Evidence;

/// Whether the round was meant to test the lock, but retries caused all of its wrong charges.
pub(super) fn have_invalidated_round(evidence: &Evidence) -> bool {
    let audits = || evidence.audits.iter().flatten();
    let has_retries = audits().any(|audit| audit.charged_by_retries > 0);
    let has_other_damage = audits().any(|audit| {
        audit.double_charged > audit.charged_by_retries
            || audit.charged_without_ticket > 0
            || audit.ticket_without_charge > 0
    });
    lock_is_enough(evidence) && has_retries && !has_other_damage
}

/// Whether a second charge of one payment makes this check fail.
pub(super) fn can_fail_check(check: &str) -> bool {
    // I3: one charge per purchase. I4: one charge per buyer and key. I11: the services' records agree.
    matches!(check, "I3" | "I4" | "I11")
}

/// Returns the *unknown* result that explains why the round could not test the lock.
pub(super) fn check(extra_charges: i64) -> Invariant {
    unknown(format!(
        "the payment gateway's responses were late or lost, so billing retried with a fresh key and made {}, \
         which no lock can prevent",
        plural(extra_charges, "extra charge")
    ))
}
