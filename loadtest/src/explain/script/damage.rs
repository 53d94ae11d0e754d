//! Describes the damage that the audits found in a script's run. An audit sees only records, so nothing here
//! names a cause: a retry can charge twice without any race.

use std::collections::{BTreeMap, BTreeSet};

use buyers::AuditedEvent;
use buyers::judge::violations;
use ticketing_types::audit::AuditReport;
use ticketing_types::audit::InvariantId::{self, I1, I2, I3, I4, I10, I11};
use ticketing_types::plural;

use crate::measurements::stats::sold_but_offered;

/// A kind of damage that the audit counts.
struct Kind {
    noun: &'static str,
    qualifier: &'static str,
    /// The invariants that this damage violates, and that need no separate mention.
    invariants: &'static [InvariantId],
    count: fn(&AuditReport) -> i64,
}

const KINDS: [Kind; 7] = [
    Kind { noun: "oversold seat", qualifier: "", invariants: &[I1, I2], count: |audit| audit.oversold },
    Kind {
        noun: "sold seat",
        qualifier: " still on offer",
        invariants: &[I1],
        count: |audit| sold_but_offered(audit) - excess_stock(audit),
    },
    Kind { noun: "nonexistent seat", qualifier: " on offer", invariants: &[I1], count: excess_stock },
    Kind {
        noun: "free seat",
        qualifier: " reported as sold out",
        invariants: &[I1, I10],
        count: |audit| audit.undersold,
    },
    Kind {
        noun: "extra charge",
        qualifier: "",
        invariants: &[I3, I4, I11],
        count: |audit| audit.own_payments().double_charged,
    },
    Kind {
        noun: "charge",
        qualifier: " without a ticket",
        invariants: &[I3, I11],
        count: |audit| audit.own_payments().charged_without_ticket,
    },
    Kind {
        noun: "unpaid purchase",
        qualifier: "",
        invariants: &[I3, I11],
        count: |audit| audit.own_payments().ticket_without_charge,
    },
];

/// Returns a phrase such as "2 extra charges" for each kind of damage that a run has done to these events.
pub(super) fn describe<'a>(events: impl IntoIterator<Item = &'a AuditedEvent> + Clone) -> Vec<String> {
    let mut phrases = Vec::new();
    let mut uncounted: BTreeSet<_> = events.clone().into_iter().flat_map(violations).collect();
    for kind in &KINDS {
        let sum: i64 = events.clone().into_iter().map(|event| kind.caused_in(event)).sum();
        if sum > 0 {
            phrases.push(plural(sum, kind.noun) + kind.qualifier);
            uncounted.retain(|name| !kind.invariants.contains(name));
        }
    }
    phrases.extend(uncounted.iter().map(|name| format!("a violation of invariant {name}")));
    phrases
}

/// Returns the audit's finding for each invariant that the run violated, from the first event that has one.
pub(super) fn findings(events: &[AuditedEvent]) -> Vec<String> {
    let mut findings = BTreeMap::new();
    for event in events {
        let AuditReport { event_id, invariants, .. } = &event.after;
        for id in violations(event) {
            findings.entry(id).or_insert_with(|| format!("{event_id}: {id}: {}", invariants[id].detail));
        }
    }
    findings.into_values().collect()
}

impl Kind {
    fn caused_in(&self, event: &AuditedEvent) -> i64 {
        let is_due_to_run = violations(event).any(|name| self.invariants.contains(name));
        if is_due_to_run { event.increase(self.count) } else { 0 }
    }
}

/// Counts the available seats beyond the capacity, as when released holds return seats that were never taken.
fn excess_stock(audit: &AuditReport) -> i64 {
    (audit.available - audit.capacity).max(0)
}

#[cfg(test)]
mod tests {
    use buyers::Baseline;
    use serde_json::json;

    use super::*;

    /// Builds the audit of an event with 5 seats. Invariant I2 is about seats, and I4 about money.
    fn audit(sold: i64, oversold: i64, double_charged: i64) -> AuditReport {
        let verdict = |damage: i64| if damage > 0 { "fail" } else { "pass" };
        let check = |damage| json!({ "verdict": verdict(damage), "detail": "" });
        let report = json!({
            "event_id": "gala", "capacity": 5, "available": 0, "held": 0, "sold": sold, "oversold": oversold,
            "undersold": 0, "purchases": ticketing_types::audit::PurchaseCounts::default(), "charged": sold,
            "returned": 0, "charged_by_retries": 0, "double_charged": double_charged,
            "charged_without_ticket": 0, "ticket_without_charge": 0, "stale_tokens_rejected": 0,
            "invariants": { "I2": check(oversold), "I4": check(double_charged) },
            "verdict": verdict(oversold + double_charged),
        });
        serde_json::from_value(report).expect("an audit")
    }

    #[test]
    fn each_invariant_that_the_run_violated_has_one_finding() {
        let damaged = |oversold, double_charged| {
            let mut after = audit(5, oversold, double_charged);
            for result in after.invariants.values_mut() {
                result.detail = format!("{oversold} and {double_charged}");
            }
            AuditedEvent { before: Baseline::New, after }
        };
        let events = [damaged(0, 0), damaged(3, 0), damaged(4, 2)];
        assert_eq!(findings(&events), ["gala: I2: 3 and 0", "gala: I4: 4 and 2"]);

        let before = Baseline::Audited(Box::new(damaged(1, 0).after));
        assert_eq!(findings(&[AuditedEvent { before, ..damaged(1, 0) }]), [""; 0], "the damage is old");
    }

    #[test]
    fn each_kind_of_damage_is_named_once() {
        let damaged = |oversold, double_charged| {
            let mut after = audit(5 + oversold, oversold, double_charged);
            let overall = after.invariants[if oversold > 0 { &I2 } else { &I4 }].clone();
            after.invariants.insert(if oversold > 0 { I1 } else { I3 }, overall);
            AuditedEvent { before: Baseline::New, after }
        };
        assert_eq!(describe(&[damaged(0, 0)]), [""; 0]);
        assert_eq!(describe(&[damaged(0, 1)]), ["1 extra charge"]);
        let both = [damaged(2, 1), damaged(1, 2)];
        assert_eq!(describe(&both), ["3 oversold seats", "3 extra charges"]);
        let mut cart = [damaged(0, 1), damaged(0, 1)];
        cart[1].after.counted_elsewhere.double_charged = 1;
        assert_eq!(describe(&cart), ["1 extra charge"]);

        let mut event = damaged(2, 0);
        event.after.available = 1;
        event.after.invariants.insert(InvariantId::I8, event.after.invariants[&I2].clone());
        let expected = ["2 oversold seats", "1 sold seat still on offer", "a violation of invariant I8"];
        assert_eq!(describe(&[event]), expected);

        let mut event = damaged(2, 0);
        event.after.invariants.remove(&I2);
        event.after.oversold = 0;
        event.after.sold = 0;
        event.after.available = event.after.capacity + 7;
        assert_eq!(describe(&[event]), ["7 nonexistent seats on offer"]);

        let before = Baseline::Audited(Box::new(damaged(1, 1).after));
        let event = AuditedEvent { before, ..damaged(4, 2) };
        assert_eq!(describe(&[event]), ["1 extra charge"], "the stock was already wrong");
    }
}
