//! Derives the verdict for one script run from its events' audits. Performs no I/O.
//!
//! A run is responsible only for what it changed. Pre-existing damage (oversold seats or double charges) is
//! reported, and makes the affected invariants *unknown*: even a correct strategy oversells if the stock is
//! already wrong. New double charges still count.

use std::collections::BTreeMap;

use buyers::StrategyVerdict;
use buyers::judge::{Promises, Subject};
use serde::Serialize;
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::plural;

use super::events::{AuditedEvent, Baseline};

/// Maximum number of per-event notes.
const NOTES_MAX: usize = 3;

/// How much a run increased its events' audit counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct AuditDelta {
    /// Includes tickets that were cancelled later.
    pub(super) sold: i64,
    pub(super) oversold: i64,
    pub(super) double_charged: i64,
}

impl AuditDelta {
    pub(super) fn sum_over(events: &[AuditedEvent]) -> Self {
        let sum = |count: fn(&AuditReport) -> i64| events.iter().map(|event| event.increase(count)).sum();
        Self {
            sold: sum(|audit| audit.sold + audit.returned),
            oversold: sum(|audit| audit.oversold),
            double_charged: sum(|audit| audit.double_charged),
        }
    }
}

/// Returns the verdict and per-event notes. Damage takes precedence over missing evidence, and missing
/// evidence over a clean audit.
pub(super) fn judge(
    events: &[AuditedEvent],
    promises: Promises,
    lacks_evidence: bool,
) -> (StrategyVerdict, Vec<String>) {
    // Verdicts are ordered by precedence.
    let worst_verdict = events.iter().map(|event| event.verdict(promises)).max();
    let mut verdict = worst_verdict.unwrap_or(StrategyVerdict::Unknown);
    if lacks_evidence {
        verdict = verdict.max(StrategyVerdict::Unknown);
    }

    let mut notes: Vec<_> = events.iter().flat_map(|event| event.notes(promises)).collect();
    if notes.len() > NOTES_MAX {
        let omitted = notes.drain(NOTES_MAX..).count();
        notes.push(format!("{omitted} more notes on events are left out; script.json has all audits"));
    }

    let returned: i64 = events.iter().map(|event| event.increase(|audit| audit.returned)).sum();
    if returned > 0 {
        notes.push(format!(
            "cancellations have put {} back on sale (resell_cancelled). \"sold\" includes cancelled tickets, \
             and \"oversold\" leaves out those whose seat has returned",
            plural(returned, "seat")
        ));
    }
    (verdict, notes)
}

/// Returns the audit's finding for each invariant that the run violated, from the first event that has one.
pub(super) fn findings(events: &[AuditedEvent]) -> Vec<String> {
    let mut by_invariant = BTreeMap::new();
    for event in events {
        for invariant in event.violations() {
            by_invariant.entry(invariant).or_insert_with(|| event.finding(invariant));
        }
    }
    by_invariant.into_values().collect()
}

impl AuditedEvent {
    pub(super) fn audit_before(&self) -> Option<&AuditReport> {
        match &self.before {
            Baseline::Audited(audit) => Some(audit),
            _ => None,
        }
    }

    /// Returns how much one of the audit's counts rose during the run, or 0 if it fell.
    pub(super) fn increase(&self, count: fn(&AuditReport) -> i64) -> i64 {
        let before = self.audit_before().map_or(0, count);
        (count(&self.after) - before).max(0)
    }

    /// Returns the worst verdict over this event's invariants, given what the strategy `promises`.
    fn verdict(&self, promises: Promises) -> StrategyVerdict {
        let verdicts = self
            .after
            .invariants
            .keys()
            .map(|invariant| promises.verdict(invariant, self.invariant_verdict(invariant)));
        verdicts.max().unwrap_or(StrategyVerdict::Unknown)
    }

    /// Returns an invariant's verdict, or `Unknown` if it cannot be attributed to this run.
    fn invariant_verdict(&self, invariant: &str) -> Verdict {
        let current_verdict = self.after.invariants[invariant].verdict;
        let before = match &self.before {
            Baseline::New | Baseline::Absent => return current_verdict,
            Baseline::Unknown => return Verdict::Unknown,
            Baseline::Audited(before) => before,
        };

        // An earlier violation matters only if it concerns the same subject: seats or money.
        let subject = Subject::of(invariant);
        let was_clean = before.invariants.iter().all(|(other, result)| {
            let is_unrelated = subject != Subject::Both && Subject::of(other) != subject;
            result.verdict == Verdict::Pass || is_unrelated
        });

        // An old double charge cannot cause a new one, so any increase is due to this run.
        let has_charged_twice = subject == Subject::Money
            && before.invariants.get(invariant).is_some_and(|result| result.verdict != Verdict::Unknown)
            && self.increase(|audit| audit.double_charged) > 0;
        if was_clean || has_charged_twice { current_verdict } else { Verdict::Unknown }
    }

    /// Returns the invariants that the run has violated.
    pub(super) fn violations(&self) -> impl Iterator<Item = &str> {
        let names = self.after.invariants.keys().map(String::as_str);
        names.filter(|name| self.invariant_verdict(name) == Verdict::Fail)
    }

    fn finding(&self, invariant: &str) -> String {
        format!("{}: {invariant}: {}", self.after.event_id, self.after.invariants[invariant].detail)
    }

    /// Returns up to two notes: the invariant that caused the verdict, and any problem with the baseline.
    fn notes(&self, promises: Promises) -> Vec<String> {
        let id = &self.after.event_id;
        let baseline_note = match &self.before {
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
        // The result table shows these two counts, so expected damage of this kind needs no note.
        let is_in_table = self.increase(|audit| audit.oversold + audit.double_charged) > 0;
        let needs_cause = match verdict {
            StrategyVerdict::Fail => true,
            StrategyVerdict::RaceReproduced => !is_in_table,
            StrategyVerdict::Unknown => baseline_note.is_none(),
            _ => false,
        };

        let mut notes = Vec::new();
        if needs_cause {
            let cause = self.after.invariants.iter().find(|(invariant, result)| {
                result.verdict != Verdict::Pass
                    && promises.verdict(invariant, self.invariant_verdict(invariant)) == verdict
            });
            notes.extend(cause.map(|(invariant, _)| self.finding(invariant)));
        }
        notes.extend(baseline_note);
        notes
    }
}

#[cfg(test)]
mod tests;
