//! Attributes an audit's findings to the round, or to sales before it.
//!
//! A script may buy from an event that already exists. Earlier damage makes the affected invariants
//! *unknown*, because even a correct strategy oversells if the stock is already wrong. New double charges
//! still count.

use ticketing_types::audit::{Invariant, InvariantId, Verdict as Outcome};

use super::invariants::{Subject, unknown};
use crate::{AuditedEvent, Baseline};

/// Returns the invariants that the round has violated in this event.
pub fn violations(event: &AuditedEvent) -> impl Iterator<Item = &InvariantId> {
    let is_violated = |id: &&InvariantId| result(event, id).is_some_and(|it| it.verdict == Outcome::Fail);
    event.after.invariants.keys().filter(is_violated)
}

/// Returns the audit's result for an invariant, or *unknown* if it cannot be attributed to the round.
pub(super) fn result(event: &AuditedEvent, id: &InvariantId) -> Option<Invariant> {
    let after = event.after.invariants.get(id)?.clone();
    let Some(note) = earlier_sales(event) else { return Some(after) };
    let Some(before) = event.audit_before() else { return Some(unknown(note)) };

    // An earlier violation matters only if it concerns the same subject: seats or money.
    let subject = Subject::of(id);
    let was_clean = before.invariants.iter().all(|(other, result)| {
        result.verdict == Outcome::Pass || (subject != Subject::Both && Subject::of(other) != subject)
    });
    // An old double charge cannot cause a new one, so any increase is due to this round.
    let has_charged_twice = subject == Subject::Money
        && before.invariants.get(id).is_some_and(|result| result.verdict != Outcome::Unknown)
        && event.increase(|audit| audit.double_charged) > 0;
    Some(if was_clean || has_charged_twice { after } else { unknown(note) })
}

/// Describes the event's state before the round, unless it is known to have had no damage.
pub fn earlier_sales(event: &AuditedEvent) -> Option<String> {
    let id = &event.after.event_id;
    match &event.before {
        Baseline::Unknown => Some(format!(
            "{id} could not be audited before this run, so its counts may include earlier sales"
        )),
        Baseline::Audited(before) if before.verdict != Outcome::Pass => Some(format!(
            "before this run, the audit of {id} said {}, with {} oversold and {} extra charges; the table \
             leaves that out",
            if before.verdict == Outcome::Fail { "fail" } else { "unknown" },
            before.oversold,
            before.double_charged
        )),
        Baseline::New | Baseline::Audited(_) => None,
    }
}
