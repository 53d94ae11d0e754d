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
    /// A cart's payment appears in the audit of each of its events.
    is_per_payment: bool,
    count: fn(&AuditReport) -> i64,
}

const KINDS: [Kind; 7] = [
    Kind {
        noun: "oversold seat",
        qualifier: "",
        invariants: &[I1, I2],
        is_per_payment: false,
        count: |audit| audit.oversold,
    },
    Kind {
        noun: "sold seat",
        qualifier: " still on offer",
        invariants: &[I1],
        is_per_payment: false,
        count: |audit| sold_but_offered(audit) - excess_stock(audit),
    },
    Kind {
        noun: "nonexistent seat",
        qualifier: " on offer",
        invariants: &[I1],
        is_per_payment: false,
        count: excess_stock,
    },
    Kind {
        noun: "free seat",
        qualifier: " reported as sold out",
        invariants: &[I1, I10],
        is_per_payment: false,
        count: |audit| audit.undersold,
    },
    Kind {
        noun: "extra charge",
        qualifier: "",
        invariants: &[I3, I4, I11],
        is_per_payment: true,
        count: |audit| audit.double_charged,
    },
    Kind {
        noun: "charge",
        qualifier: " without a ticket",
        invariants: &[I3, I11],
        is_per_payment: true,
        count: |audit| audit.charged_without_ticket,
    },
    Kind {
        noun: "unpaid purchase",
        qualifier: "",
        invariants: &[I3, I11],
        is_per_payment: true,
        count: |audit| audit.ticket_without_charge,
    },
];

/// Returns a phrase such as "2 extra charges" for each kind of damage that these rounds are responsible for.
/// `has_multi_event_cart` says whether one purchase may appear in several audits of its round.
pub(super) fn describe(rounds: &[&[AuditedEvent]], has_multi_event_cart: bool) -> Vec<String> {
    let mut phrases = Vec::new();
    for kind in &KINDS {
        let counts = rounds.iter().map(|events| events.iter().map(|event| kind.caused_in(event)));
        let sum: i64 = counts.clone().flatten().sum();
        let lower_bound: i64 = counts.filter_map(Iterator::max).sum();
        if kind.is_per_payment && has_multi_event_cart && lower_bound < sum {
            phrases.push(format!("at least {}{}", plural(lower_bound, kind.noun), kind.qualifier));
        } else if sum > 0 {
            phrases.push(plural(sum, kind.noun) + kind.qualifier);
        }
    }

    let mut uncounted = BTreeSet::new();
    for event in rounds.iter().copied().flatten() {
        let counted_kinds = KINDS.iter().filter(|kind| kind.caused_in(event) > 0);
        let counted: Vec<_> = counted_kinds.flat_map(|kind| kind.invariants).collect();
        uncounted.extend(violations(event).filter(|name| !counted.contains(name)));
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
        assert_eq!(describe(&[&[damaged(0, 0)]], false), [""; 0]);
        assert_eq!(describe(&[&[damaged(0, 1)]], true), ["1 extra charge"]);
        let both = [damaged(2, 1), damaged(1, 2)];
        assert_eq!(describe(&[&both], false), ["3 oversold seats", "3 extra charges"]);
        assert_eq!(describe(&[&both, &both], true), ["6 oversold seats", "at least 4 extra charges"]);

        let mut event = damaged(2, 0);
        event.after.available = 1;
        event.after.invariants.insert(InvariantId::I8, event.after.invariants[&I2].clone());
        let expected = ["2 oversold seats", "1 sold seat still on offer", "a violation of invariant I8"];
        assert_eq!(describe(&[&[event]], false), expected);

        let mut event = damaged(2, 0);
        event.after.invariants.remove(&I2);
        event.after.oversold = 0;
        event.after.sold = 0;
        event.after.available = event.after.capacity + 7;
        assert_eq!(describe(&[&[event]], false), ["7 nonexistent seats on offer"]);

        let before = Baseline::Audited(Box::new(damaged(1, 1).after));
        let event = AuditedEvent { before, ..damaged(4, 2) };
        assert_eq!(describe(&[&[event]], false), ["1 extra charge"], "the stock was already wrong");
    }
}
