//! Derives the verdict for one script run from its events' audits. Performs no I/O.
//!
//! A run is responsible only for what it changed. Pre-existing damage is reported, and makes the affected
//! checks *unknown*: even a correct strategy oversells if the stock is already wrong.

use buyers::StrategyVerdict;
use buyers::judge::{Promises, Subject};
use serde::Serialize;
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::plural;

use super::events::{Audited, Baseline};

/// Maximum number of per-event notes.
const NOTES_MAX: usize = 3;

/// How much a run increased its events' audit counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Added {
    /// Includes tickets that were cancelled later.
    pub(super) sold: i64,
    pub(super) oversold: i64,
    pub(super) double_charged: i64,
}

impl Added {
    pub(super) fn to(events: &[Audited]) -> Self {
        let sum = |of: fn(&AuditReport) -> i64| events.iter().map(|event| event.growth(of)).sum();
        Self {
            sold: sum(|a| a.sold + a.returned),
            oversold: sum(|a| a.oversold),
            double_charged: sum(|a| a.double_charged),
        }
    }
}

/// Returns the verdict and per-event notes. Damage takes precedence over missing evidence, and missing
/// evidence over a clean audit.
pub(super) fn judge(
    events: &[Audited],
    promises: Promises,
    is_in_doubt: bool,
) -> (StrategyVerdict, Vec<String>) {
    let doubt = (is_in_doubt || events.is_empty()).then_some(StrategyVerdict::Unknown);
    let verdict = events.iter().map(|event| event.verdict(promises)).chain(doubt).max();
    let mut notes: Vec<_> = events.iter().flat_map(|event| event.notes(promises)).collect();
    if notes.len() > NOTES_MAX {
        let more = notes.drain(NOTES_MAX..).count();
        notes.push(format!("{more} more notes on events are left out; script.json has all audits"));
    }
    let returned: i64 = events.iter().map(|event| event.growth(|audit| audit.returned)).sum();
    if returned > 0 {
        notes.push(format!(
            "cancellations have put {} back on sale (resell_cancelled). \"sold\" includes cancelled tickets, \
             and \"oversold\" leaves out those whose seat has returned",
            plural(returned, "seat")
        ));
    }
    (verdict.unwrap_or(StrategyVerdict::Unknown), notes)
}

impl Audited {
    pub(super) fn audit_before(&self) -> Option<&AuditReport> {
        match &self.before {
            Baseline::Audited(audit) => Some(audit),
            _ => None,
        }
    }

    fn growth(&self, of: fn(&AuditReport) -> i64) -> i64 {
        (of(&self.after) - self.audit_before().map_or(0, of)).max(0)
    }

    fn verdict(&self, promises: Promises) -> StrategyVerdict {
        let verdicts = self.after.invariants.keys().map(|check| promises.verdict(check, self.result(check)));
        verdicts.max().unwrap_or(StrategyVerdict::Unknown)
    }

    /// Returns an invariant's verdict, or `Unknown` if it cannot be attributed to this run.
    fn result(&self, check: &str) -> Verdict {
        let now = self.after.invariants[check].verdict;
        let before = match &self.before {
            Baseline::New | Baseline::Absent => return now,
            Baseline::Unknown => return Verdict::Unknown,
            Baseline::Audited(before) => before,
        };
        let subject = Subject::of(check);
        let was_clean = before.invariants.iter().all(|(other, result)| {
            result.verdict == Verdict::Pass || (subject != Subject::Both && Subject::of(other) != subject)
        });
        // An old double charge cannot cause a new one, so any increase is due to this run.
        let has_charged_twice = subject == Subject::Money
            && before.invariants.get(check).is_some_and(|result| result.verdict != Verdict::Unknown)
            && self.growth(|audit| audit.double_charged) > 0;
        if was_clean || has_charged_twice { now } else { Verdict::Unknown }
    }

    fn notes(&self, promises: Promises) -> Vec<String> {
        let id = &self.after.event_id;
        let earlier = match &self.before {
            Baseline::Unknown => Some(format!(
                "{id} could not be audited before this run, so its counts may include earlier sales"
            )),
            Baseline::Audited(before) if before.verdict != Verdict::Pass => Some(format!(
                "before this run, the audit of {id} said {}, with {} oversold and {} extra charges; the \
                 table leaves that out",
                if before.verdict == Verdict::Fail { "fail" } else { "unknown" },
                before.oversold,
                before.double_charged
            )),
            _ => None,
        };
        let verdict = self.verdict(promises);
        let is_in_table = self.growth(|audit| audit.oversold + audit.double_charged) > 0;
        let cause = self.after.invariants.iter().find(|(check, result)| {
            let needs_reason = verdict == StrategyVerdict::Fail
                || (verdict == StrategyVerdict::RaceReproduced && !is_in_table)
                || (verdict == StrategyVerdict::Unknown && earlier.is_none());
            needs_reason
                && result.verdict != Verdict::Pass
                && promises.verdict(check, self.result(check)) == verdict
        });
        let cause = cause.map(|(check, result)| format!("{id}: {check}: {}", result.detail));
        cause.into_iter().chain(earlier).collect()
    }
}

#[cfg(test)]
mod tests;
