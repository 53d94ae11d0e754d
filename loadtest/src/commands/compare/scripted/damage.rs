//! Describes the damage that the audits found in a script's run. An audit sees only records, so nothing here
//! names a cause: a retry can charge twice without any race.

use std::collections::BTreeSet;

use ticketing_types::audit::AuditReport;
use ticketing_types::plural;

use super::events::AuditedEvent;
use crate::measurements::stats::sold_but_offered;

/// A kind of damage that the audit counts.
struct Kind {
    noun: &'static str,
    qualifier: &'static str,
    /// The invariants that this damage violates, and that need no separate mention.
    invariants: &'static [&'static str],
    /// A cart's payment appears in the audit of each of its events.
    is_per_payment: bool,
    count: fn(&AuditReport) -> i64,
}

const KINDS: [Kind; 7] = [
    Kind {
        noun: "oversold seat",
        qualifier: "",
        invariants: &["I1", "I2"],
        is_per_payment: false,
        count: |audit| audit.oversold,
    },
    Kind {
        noun: "sold seat",
        qualifier: " still on offer",
        invariants: &["I1"],
        is_per_payment: false,
        count: |audit| sold_but_offered(audit) - excess_stock(audit),
    },
    Kind {
        noun: "nonexistent seat",
        qualifier: " on offer",
        invariants: &["I1"],
        is_per_payment: false,
        count: excess_stock,
    },
    Kind {
        noun: "free seat",
        qualifier: " reported as sold out",
        invariants: &["I1", "I10"],
        is_per_payment: false,
        count: |audit| audit.undersold,
    },
    Kind {
        noun: "extra charge",
        qualifier: "",
        invariants: &["I3", "I4", "I11"],
        is_per_payment: true,
        count: |audit| audit.double_charged,
    },
    Kind {
        noun: "charge",
        qualifier: " without a ticket",
        invariants: &["I3", "I11"],
        is_per_payment: true,
        count: |audit| audit.charged_without_ticket,
    },
    Kind {
        noun: "unpaid purchase",
        qualifier: "",
        invariants: &["I3", "I11"],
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
        uncounted.extend(event.violations().filter(|name| !counted.contains(&name)));
    }
    phrases.extend(uncounted.iter().map(|name| format!("a violation of invariant {name}")));
    phrases
}

impl Kind {
    fn caused_in(&self, event: &AuditedEvent) -> i64 {
        let is_due_to_run = event.violations().any(|name| self.invariants.contains(&name));
        if is_due_to_run { event.increase(self.count) } else { 0 }
    }
}

/// Counts the available seats beyond the capacity, as when released holds return seats that were never taken.
fn excess_stock(audit: &AuditReport) -> i64 {
    (audit.available - audit.capacity).max(0)
}
