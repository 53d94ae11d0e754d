//! Judges one run of a script by the audits of its events. Pure.
//!
//! A run answers only for what it has changed. Damage that an event had before is named, and makes the run
//! *unknown*: a stock that is already wrong is oversold by the best strategy, too.

use buyers::StrategyVerdict;
use buyers::judge::{Promises, Subject};
use serde::Serialize;
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::plural;

use super::events::{Audited, Before};

/// Events with earlier damage that the notes name.
const EVENTS_SHOWN: usize = 3;

/// What a run has added to its events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Added {
    /// Also tickets that were cancelled later.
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

/// Returns the verdict, and the notes on the events. Damage outweighs a doubt, and a doubt outweighs a clean
/// audit.
pub(super) fn judge(
    events: &[Audited],
    promises: Promises,
    is_in_doubt: bool,
) -> (StrategyVerdict, Vec<String>) {
    let doubt = (is_in_doubt || events.is_empty()).then_some(StrategyVerdict::Unknown);
    let verdict = events.iter().map(|event| event.verdict(promises)).chain(doubt).max();
    let mut notes: Vec<_> = events.iter().flat_map(|event| event.notes(promises)).collect();
    if notes.len() > EVENTS_SHOWN {
        let more = notes.drain(EVENTS_SHOWN..).count();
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
            Before::Audited(audit) => Some(audit),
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

    /// Returns the result of a check as far as this run answers for it.
    fn result(&self, check: &str) -> Verdict {
        let now = self.after.invariants[check].verdict;
        let before = match &self.before {
            Before::New | Before::Absent => return now,
            Before::Unknown => return Verdict::Unknown,
            Before::Audited(before) => before,
        };
        let subject = Subject::of(check);
        let was_clean = before.invariants.iter().all(|(other, result)| {
            result.verdict == Verdict::Pass || (subject != Subject::Both && Subject::of(other) != subject)
        });
        // An old double charge does not cause a new one.
        let has_charged_twice = subject == Subject::Money
            && before.invariants.get(check).is_some_and(|result| result.verdict != Verdict::Unknown)
            && self.growth(|audit| audit.double_charged) > 0;
        if was_clean || has_charged_twice { now } else { Verdict::Unknown }
    }

    fn notes(&self, promises: Promises) -> Vec<String> {
        let id = &self.after.event_id;
        let earlier = match &self.before {
            Before::Unknown => Some(format!(
                "{id} could not be audited before this run, so its counts may include earlier sales"
            )),
            Before::Audited(before) if before.verdict != Verdict::Pass => Some(format!(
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
