//! [`Contention`]: the one definition of "the buyers raced".
//!
//! A shop with spare seats cannot oversell, and sequential buyers need no lock. So buyers *compete* for an
//! event's last seats only if, at some moment, purchases were in flight that fit into its free seats
//! separately, but not together, and one of them got its seats. Likewise, a double click counts only if
//! its two requests overlap.

use std::collections::{BTreeMap, HashMap, HashSet};

use ticketing_types::ProblemKind;

use crate::{AuditedEvent, Evidence, PurchaseResponse, Record};

/// How often the buyers of a round competed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Contention {
    /// The number of events whose last seats were contested.
    pub last_seats: usize,
    /// The number of buyers who got a ticket and whose clicks overlapped.
    pub double_clicks: usize,
}

/// The start or end of a request for one event.
struct Moment {
    at_ms: f64,
    is_start: bool,
    quantity: u32,
    takes_seats: bool,
}

impl Contention {
    pub(super) fn of(evidence: &Evidence) -> Self {
        Self { last_seats: contested_events(evidence), double_clicks: double_clicks(&evidence.burst.records) }
    }
}

/// Whether the shop has reserved seats for the purchase, or is about to (202).
fn takes_seats(response: &PurchaseResponse) -> bool {
    matches!(response.status, Some(201 | 202))
}

fn contested_events(evidence: &Evidence) -> usize {
    // Requests sent after the last ticket cannot compete. In a long sale, these are the majority.
    let sales = evidence.burst.requests().filter(|request| takes_seats(request.response));
    let last_sale_ms = sales.map(|request| request.responded_ms()).fold(0.0, f64::max);

    let mut purchases = HashSet::new();
    let mut moments: HashMap<_, Vec<_>> = HashMap::new();
    for request in evidence.burst.requests().filter(|request| request.sent_ms < last_sale_ms) {
        // Ignore repeats, and failed requests, which may never have reached inventory.
        let response = request.response;
        let takes_seats = takes_seats(response);
        let has_competed = !response.replayed
            && (takes_seats || response.is_sold_out())
            && response.purchase_id.as_ref().is_none_or(|id| purchases.insert(id));
        for line in request.items.iter().filter(|_| has_competed) {
            let moment =
                |at_ms, is_start| Moment { at_ms, is_start, quantity: line.quantity.get(), takes_seats };
            let both = [moment(request.sent_ms, true), moment(request.responded_ms(), false)];
            moments.entry(&line.event_id).or_default().extend(both);
        }
    }

    let is_contested = |event: &&AuditedEvent| {
        let at_first = event.audit_before().map_or(event.after.capacity, |audit| audit.available);
        let returned = event.increase(|audit| audit.returned);
        moments.remove(&event.after.event_id).is_some_and(|moments| is_contested(moments, at_first, returned))
    };
    evidence.events.iter().flatten().filter(is_contested).count()
}

/// Nothing records when cancellations `returned` their seats, so each returns when a sale first needs it.
fn is_contested(mut moments: Vec<Moment>, mut seats_left: i64, mut returned: i64) -> bool {
    // On a tie, responses sort first, so that back-to-back requests do not overlap.
    moments.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms).then(a.is_start.cmp(&b.is_start)));

    // The seats that the purchases in flight want, by the size of their cart.
    let mut wanted = BTreeMap::<i64, i64>::new();
    // Those of them that are being sold.
    let mut selling = 0;
    moments.into_iter().any(|Moment { is_start, quantity, takes_seats, .. }| {
        let quantity = i64::from(quantity);
        *wanted.entry(quantity).or_default() += if is_start { quantity } else { -quantity };
        if takes_seats && is_start {
            selling += quantity;
            let needed = (selling - seats_left).clamp(0, returned);
            returned -= needed;
            seats_left += needed;
        } else if takes_seats {
            selling -= quantity;
            seats_left -= quantity;
        }
        let fitting = || wanted.range(..=seats_left).map(|(_, seats)| seats).sum::<i64>();
        selling > 0 && seats_left > 0 && fitting() > seats_left
    })
}

fn double_clicks(records: &[Record]) -> usize {
    // A click that failed, or found no seat, cannot be charged under any charge strategy.
    let could_be_charged = |click: &&Record| {
        takes_seats(&click.response) || click.response.problem_kind() == Some(ProblemKind::PurchaseInProgress)
    };
    let mut clicks: Vec<_> = records.iter().filter(could_be_charged).collect();
    clicks.sort_by(|a, b| a.index.cmp(&b.index).then(a.sent_ms.total_cmp(&b.sent_ms)));

    // Two replays of a finished purchase risk nothing.
    let overlap = |pair: &[&Record]| {
        pair[1].sent_ms < pair[0].responded_ms() && !pair.iter().all(|click| click.response.replayed)
    };
    let is_double_click = |clicks: &&[&Record]| {
        clicks.iter().any(|click| click.response.is_completed()) && clicks.windows(2).any(overlap)
    };
    clicks.chunk_by(|a, b| a.index == b.index).filter(is_double_click).count()
}
