//! Counts the answers to the purchases of a script, and finds those that leave the strategy untested.
//!
//! A ticket, "sold out", a declined card and a buyer's limit are part of a sale. A purchase that the shop
//! turns away for another reason has not competed for a seat, so a clean audit says nothing about it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, Hash};

use buyers::Answer;
use ticketing_types::{EventId, ProblemKind};

/// Purchases that are remembered until a retry is served. Further ones count as turned away.
const BUSY_MAX: usize = 100_000;
/// Kinds of answers that a note names, and the characters of the shop's reason for each.
const KINDS_SHOWN: usize = 3;
const REASON_LEN_MAX: usize = 200;

/// Answers by their label.
type Counts = BTreeMap<String, u64>;

#[derive(Default)]
pub(super) struct Answers {
    sent: u64,
    /// The number of purchases in progress, for each event that has some.
    in_progress: HashMap<EventId, u64>,
    answered: u64,
    /// Purchases that got tickets, or that continue in the background.
    accepted: u64,
    /// Whether an answer had tickets.
    has_tickets: bool,
    /// Whether two purchases of one event were in progress at the same time.
    pub(super) have_overlapped: bool,
    /// Refusals that are part of a sale.
    refused: Counts,
    turned_away: Counts,
    /// The label of each purchase that found the shop busy, by a hash of its request.
    busy: HashMap<u64, String>,
    /// The shop's first reason for each label.
    reasons: BTreeMap<String, String>,
}

impl Answers {
    pub(super) fn send(&mut self, events: BTreeSet<EventId>) {
        self.sent += 1;
        for event in events {
            let count = self.in_progress.entry(event).or_default();
            *count += 1;
            self.have_overlapped |= *count > 1;
        }
    }

    /// Counts an answer. `purchase` is the same for a request and its retries.
    pub(super) fn receive(&mut self, purchase: impl Hash, events: &BTreeSet<EventId>, answer: &Answer) {
        self.in_progress.retain(|event, count| {
            if events.contains(event) {
                *count -= 1;
            }
            *count > 0
        });
        let Some(status) = answer.status else { return };
        self.answered += 1;
        let purchase = self.busy.hasher().hash_one(purchase);
        let label = answer.label();
        if let Some(reason) = &answer.detail {
            // The reason may quote the script, and goes to a terminal.
            let printable = || reason.chars().filter(|c| !c.is_control()).take(REASON_LEN_MAX).collect();
            self.reasons.entry(label.clone()).or_insert_with(printable);
        }
        match (status, answer.problem_kind()) {
            (201 | 202, _) => {
                self.busy.remove(&purchase);
                self.accepted += 1;
                self.has_tickets |= answer.is_completed();
            }
            (402 | 409, _) | (422, Some(ProblemKind::LimitReached)) => {
                self.busy.remove(&purchase);
                *self.refused.entry(label).or_default() += 1;
            }
            (429 | 503, _) if self.busy.len() < BUSY_MAX => {
                self.busy.insert(purchase, label);
            }
            _ => *self.turned_away.entry(label).or_default() += 1,
        }
    }

    /// Returns the reasons why a clean audit would not show that the strategy works. `sold` is what the
    /// audits have counted, if they could.
    pub(super) fn doubts(&self, sold: Option<i64>) -> Vec<String> {
        let sent = self.sent;
        let mut doubts = Vec::new();
        let mut turned_away = self.turned_away.clone();
        for label in self.busy.values() {
            *turned_away.entry(label.clone()).or_default() += 1;
        }
        if !turned_away.is_empty() {
            let count: u64 = turned_away.values().sum();
            doubts
                .push(format!("{count} of {sent} purchases were rejected: {}", self.describe(&turned_away)));
        }
        if sent > self.answered {
            doubts.push(format!("{} of {sent} purchases got no response", sent - self.answered));
        }
        if sent == 0 {
            doubts.push("the script sent no purchase to `${__ENV.BASE_URL}/v1/purchases`".to_owned());
        } else if sent == self.answered {
            // A purchase without an answer may have bought a ticket.
            doubts.extend(self.why_nothing_was_sold(sold));
        }
        doubts
    }

    fn why_nothing_was_sold(&self, sold: Option<i64>) -> Option<String> {
        Some(match (self.accepted, sold) {
            (0, Some(1..) | None) if !self.busy.is_empty() => "no response had a ticket".to_owned(),
            (0, _) if self.refused.is_empty() => "the script bought nothing".to_owned(),
            (0, _) => format!("the script bought nothing: {}", self.describe(&self.refused)),
            (_, Some(0)) if self.has_tickets => {
                "the audit counts no new ticket: are the keys those of earlier purchases?".to_owned()
            }
            (_, Some(0)) => "the purchases that returned 202 got no ticket".to_owned(),
            _ => return None,
        })
    }

    /// Names the most frequent answers, each with the shop's reason.
    fn describe(&self, counts: &Counts) -> String {
        let mut kinds: Vec<_> = counts.iter().collect();
        kinds.sort_by_key(|(_, count)| Reverse(**count));
        let kinds = kinds.into_iter().take(KINDS_SHOWN).map(|(label, count)| match self.reasons.get(label) {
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
    fn the_script_is_blamed_only_if_the_answers_and_the_audit_are_known() {
        for (status, sold, doubts) in [
            (Some(201), None, ""),
            (Some(201), Some(0), "the audit counts no new ticket: are the keys those of earlier purchases?"),
            (Some(202), Some(0), "the purchases that returned 202 got no ticket"),
            (Some(503), None, "1 of 1 purchases were rejected: 1 × 503; no response had a ticket"),
            (None, None, "1 of 1 purchases got no response"),
        ] {
            let mut answers = Answers::default();
            answers.send(BTreeSet::new());
            answers.receive("key", &BTreeSet::new(), &Answer { status, ..Answer::default() });
            assert_eq!(answers.doubts(sold).join("; "), doubts);
        }
    }
}
