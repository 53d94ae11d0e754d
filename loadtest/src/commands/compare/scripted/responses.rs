//! Counts the responses to a script's purchases, and detects those that leave the strategy untested.
//!
//! A ticket, "sold out", a declined card and a per-buyer limit are normal outcomes. A purchase that fails for
//! any other reason did not compete for a seat, so a clean audit says nothing about it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, Hash};

use buyers::PurchaseResponse;
use ticketing_types::{EventId, ProblemKind};

/// Maximum purchases tracked while they await a retry. Any more count as rejected immediately.
const AWAITING_RETRY_MAX: usize = 100_000;
/// Limits for a note: how many kinds of response it lists, and the length of each reason in characters.
const KINDS_SHOWN_MAX: usize = 3;
const REASON_LEN_MAX: usize = 200;

/// Response counts by label, such as `409 sold-out`.
type Counts = BTreeMap<String, u64>;

/// The purchase requests and responses of one script run.
#[derive(Default)]
pub(super) struct ResponseTally {
    sent: u64,
    /// In-flight purchases per event. Events without any are removed.
    in_flight: HashMap<EventId, u64>,
    answered: u64,
    /// Purchases that got tickets, or that continue in the background.
    accepted: u64,
    /// Whether any response contained tickets.
    has_tickets: bool,
    /// Whether two purchases of one event were in progress at the same time.
    pub(super) has_overlap: bool,
    /// Purchases with a normal outcome but no ticket, such as "sold out".
    without_ticket: Counts,
    /// Purchases that got an error, and so did not compete for a seat.
    rejected: Counts,
    /// Labels of the purchases that got 429 or 503 and have not been served since, by request hash.
    awaiting_retry: HashMap<u64, String>,
    /// The shop's first reason for each label.
    reasons: BTreeMap<String, String>,
}

impl ResponseTally {
    /// Counts a purchase request for seats of `events`.
    pub(super) fn record_request(&mut self, events: BTreeSet<EventId>) {
        self.sent += 1;
        for event in events {
            let count = self.in_flight.entry(event).or_default();
            *count += 1;
            self.has_overlap |= *count > 1;
        }
    }

    /// Counts a response. `purchase` must be the same for a request and its retries.
    pub(super) fn record_response(
        &mut self,
        purchase: impl Hash,
        events: &BTreeSet<EventId>,
        answer: &PurchaseResponse,
    ) {
        self.in_flight.retain(|event, count| {
            if events.contains(event) {
                *count -= 1;
            }
            *count > 0
        });

        let Some(status) = answer.status else { return };
        self.answered += 1;
        let purchase = self.awaiting_retry.hasher().hash_one(purchase);
        let label = answer.label();
        if let Some(reason) = &answer.detail {
            // The reason may echo the script's input and is printed to a terminal, so sanitize it.
            let printable = || reason.chars().filter(|c| !c.is_control()).take(REASON_LEN_MAX).collect();
            self.reasons.entry(label.clone()).or_insert_with(printable);
        }

        match (status, answer.problem_kind()) {
            (201 | 202, _) => {
                self.awaiting_retry.remove(&purchase);
                self.accepted += 1;
                self.has_tickets |= answer.is_completed();
            }
            // A declined card, a conflict such as "sold out", or the per-buyer limit.
            (402 | 409, _) | (422, Some(ProblemKind::LimitReached)) => {
                self.awaiting_retry.remove(&purchase);
                *self.without_ticket.entry(label).or_default() += 1;
            }
            // The shop is busy. This counts as rejected only if no retry is served.
            (429 | 503, _) if self.awaiting_retry.len() < AWAITING_RETRY_MAX => {
                self.awaiting_retry.insert(purchase, label);
            }
            _ => *self.rejected.entry(label).or_default() += 1,
        }
    }

    /// Returns the reasons why a clean audit would not prove that the strategy works. `sold` is the audited
    /// number of new tickets, if known.
    pub(super) fn evidence_gaps(&self, sold: Option<i64>) -> Vec<String> {
        let sent = self.sent;
        let mut evidence_gaps = Vec::new();

        let mut rejected = self.rejected.clone();
        for label in self.awaiting_retry.values() {
            *rejected.entry(label.clone()).or_default() += 1;
        }
        if !rejected.is_empty() {
            let count: u64 = rejected.values().sum();
            evidence_gaps
                .push(format!("{count} of {sent} purchases were rejected: {}", self.describe(&rejected)));
        }

        if sent > self.answered {
            evidence_gaps.push(format!("{} of {sent} purchases got no response", sent - self.answered));
        }
        if sent == 0 {
            evidence_gaps.push("the script sent no purchase to `${__ENV.BASE_URL}/v1/purchases`".to_owned());
        } else if sent == self.answered {
            // This needs every response, because an unanswered purchase may still have bought a ticket.
            evidence_gaps.extend(self.why_nothing_was_sold(sold));
        }
        evidence_gaps
    }

    /// Explains a run without new tickets. Returns `None` if purchases were accepted and `sold` is not 0.
    fn why_nothing_was_sold(&self, sold: Option<i64>) -> Option<String> {
        let reason = if self.accepted == 0 {
            let may_have_sold = sold.is_none_or(|sold| sold > 0);
            if may_have_sold && !self.awaiting_retry.is_empty() {
                "no response had a ticket".to_owned()
            } else if self.without_ticket.is_empty() {
                "the script bought nothing".to_owned()
            } else {
                format!("the script bought nothing: {}", self.describe(&self.without_ticket))
            }
        } else if sold != Some(0) {
            return None;
        } else if self.has_tickets {
            "the audit counts no new ticket: are the keys those of earlier purchases?".to_owned()
        } else {
            "the purchases that returned 202 got no ticket".to_owned()
        };
        Some(reason)
    }

    /// Lists the most frequent responses, each with the shop's reason.
    fn describe(&self, counts: &Counts) -> String {
        let mut kinds: Vec<_> = counts.iter().collect();
        kinds.sort_by_key(|(_, count)| Reverse(**count));
        let kinds =
            kinds.into_iter().take(KINDS_SHOWN_MAX).map(|(label, count)| match self.reasons.get(label) {
                Some(reason) => format!("{count} × {label} ({reason})"),
                None => format!("{count} × {label}"),
            });
        kinds.collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_is_blamed_only_if_the_responses_and_the_audit_are_known() {
        // (response status, new tickets in the audit, expected gaps)
        let cases = [
            (Some(201), None, ""),
            (Some(201), Some(0), "the audit counts no new ticket: are the keys those of earlier purchases?"),
            (Some(202), Some(0), "the purchases that returned 202 got no ticket"),
            (Some(503), None, "1 of 1 purchases were rejected: 1 × 503; no response had a ticket"),
            (Some(400), None, "1 of 1 purchases were rejected: 1 × 400; the script bought nothing"),
            (None, None, "1 of 1 purchases got no response"),
        ];
        for (status, sold, expected) in cases {
            let mut responses = ResponseTally::default();
            responses.record_request(BTreeSet::new());
            responses.record_response(
                "key",
                &BTreeSet::new(),
                &PurchaseResponse { status, ..PurchaseResponse::default() },
            );
            assert_eq!(responses.evidence_gaps(sold).join("; "), expected);
        }
    }
}
