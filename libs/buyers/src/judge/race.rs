//! Checks that an experiment's round actually exercised its protection.
//!
//! A shop that sells nothing oversells nothing, and buyers who come one after the other need no lock. The
//! audit of such a round finds no damage, but that does not show that the protection works. So it is
//! *unknown*.

use std::collections::BTreeMap;

use ticketing_types::audit::Invariant;

use super::checks::{pass, unknown};
use crate::{Evidence, Record};

/// The kind of race that an experiment provokes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Race {
    /// Buyers want seats of the same event.
    Buyers,
    /// A buyer sends concurrent requests with the same idempotency key.
    Clicks,
    /// The shop itself repeats a request, which buyers cannot see.
    Repeats,
    /// A holder of inventory's lock is paused between its read and its write.
    PausedHolder {
        /// Whether another buyer got a ticket during the pause.
        was_overtaken: bool,
    },
}

impl Race {
    /// Passes if the evidence shows that this race occurred, and is unknown otherwise. Buyers cannot observe
    /// `Repeats`, so any sale counts as evidence of it.
    pub(super) fn check(self, evidence: &Evidence) -> Invariant {
        let Evidence { plan, burst, .. } = evidence;
        let untested = |reason: &str| unknown(format!("{reason}, so nothing was tested"));
        if !burst.records.iter().any(|record| record.answer.is_completed()) {
            return untested("no buyer got a ticket");
        }

        let event_of = |record: &Record| record.index % plan.events;
        let buyer_of = |record: &Record| record.index;
        match self {
            Self::Buyers if has_overlap(&burst.records, event_of) => {
                pass("buyers of one event sent their requests at the same time".into())
            }
            Self::Buyers => untested("no two buyers of one event overlapped"),
            Self::Clicks if has_overlap(&burst.records, buyer_of) => {
                pass("buyers sent their clicks at the same time".into())
            }
            Self::Clicks => untested("no buyer's clicks overlapped"),
            Self::Repeats => pass("buyers have paid".into()),
            Self::PausedHolder { was_overtaken } => {
                // A late write either oversells, or is rejected for its stale fencing token.
                let mut audits = evidence.audits.iter().flatten();
                let has_late_write = audits.any(|audit| audit.oversold + audit.stale_tokens_rejected > 0);
                if was_overtaken && has_late_write {
                    pass("the paused holder wrote after its successor".into())
                } else {
                    untested("the paused holder did not write after its successor")
                }
            }
        }
    }
}

/// Whether two requests of the same group were in flight at the same time. Requests that the shop may not
/// have processed, such as those that got 503, are ignored.
fn has_overlap(records: &[Record], group_of: impl Fn(&Record) -> u32) -> bool {
    let was_processed = |record: &&Record| matches!(record.answer.status, Some(201 | 202 | 402 | 409));
    let mut records: Vec<_> = records.iter().filter(was_processed).collect();
    records.sort_by(|a, b| a.sent_ms.total_cmp(&b.sent_ms));

    // Until the first overlap, the last request of a group is also the one that ends last.
    let mut end_ms_by_group = BTreeMap::new();
    for record in records {
        let previous_end_ms = end_ms_by_group.insert(group_of(record), record.responded_ms());
        if previous_end_ms.is_some_and(|end_ms| record.sent_ms < end_ms) {
            return true;
        }
    }
    false
}
