//! Checks each invariant against a round's evidence.
//!
//! Most results come from the audits. Only the client side can check I9 (contention causes no unexpected
//! errors), and that every purchase acknowledged with 201 still exists. "The audit" in
//! `docs/reference/api.md` defines the numbered invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use ticketing_types::audit::InvariantId::{self, I1, I2, I3, I4, I5, I6, I7, I8, I9, I10};
use ticketing_types::audit::{Invariant, Verdict};

use super::invariants::{Subject, fail, pass, unknown};
use super::{earlier_sales, script};
use crate::{Account, Evidence, PurchaseResponse, Race, Record, storm};

/// The invariants that a round needs from each audit.
pub(super) const AUDITED: [InvariantId; 9] = [I1, I2, I3, I4, I5, I6, I7, I8, I10];

/// The result of each check.
pub(super) type Checks = BTreeMap<CheckId, Invariant>;

/// A check on a round. Where several are unknown, the first in this order is closest to the root cause.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckId {
    /// Present only if retries with fresh payment keys invalidated the test of billing's lock.
    Retries,
    /// Present only if the lock alone allowed damage, and it is unknown whether a holder had lost its lock.
    LostLocks,
    /// Present only if too few buyers were served to test anything.
    Served,
    /// Every completed purchase still exists.
    #[serde(rename = "seen_201")]
    Seen201,
    /// Each idempotency key has only one result.
    OneAnswerPerKey,
    /// The lock cluster's leader changed during the sale.
    Election,
    /// A held lock survived a leader election.
    HeldLock,
    /// The round's race took place. Absent if the buyers did not compete.
    Race,
    /// A numbered invariant.
    #[serde(untagged)]
    Invariant(InvariantId),
}

impl CheckId {
    pub(super) fn subject(&self) -> Subject {
        match self {
            Self::Invariant(id) => Subject::of(id),
            Self::OneAnswerPerKey | Self::Retries => Subject::Money,
            _ => Subject::Both,
        }
    }
}

impl From<InvariantId> for CheckId {
    fn from(id: InvariantId) -> Self {
        Self::Invariant(id)
    }
}

impl fmt::Display for CheckId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Returns the result of each check, except that of the race.
pub(super) fn all(evidence: &Evidence) -> Checks {
    let reported = evidence.audits().chain(&evidence.storm_audit).flat_map(|audit| audit.invariants.keys());
    let ids: BTreeSet<InvariantId> = reported.copied().chain(AUDITED).collect();
    let results = ids.into_iter().filter_map(|id| Some((id.into(), worst_result(evidence, &id)?)));
    let mut checks: Checks = results.collect();

    if !evidence.at_rest && checks.get(&I6.into()).is_none_or(|check| check.verdict == Verdict::Pass) {
        let seconds = evidence.plan.rest_timeout.as_secs();
        checks.insert(I6.into(), unknown(format!("purchases or holds were still pending after {seconds} s")));
    }

    let mut gaps = evidence.gaps.clone();
    if let Race::Scripted = evidence.race {
        // A script may provoke errors and cancel purchases, so the checks below do not apply.
        gaps.extend(script::gaps(evidence));
    } else {
        gaps.extend(why_too_few_were_served(evidence).map(str::to_owned));
        checks.insert(I9.into(), check_responses(evidence));
        checks.insert(CheckId::Seen201, check_durability(evidence));
        if evidence.plan.storm.is_some() || evidence.plan.clicks > 1 {
            checks.insert(CheckId::OneAnswerPerKey, check_idempotency(evidence));
        }
    }
    if !gaps.is_empty() {
        checks.insert(CheckId::Served, unknown(gaps.join("; ")));
    }
    checks
}

/// Returns one invariant's worst result across all audits, or `None` if the round had no event.
fn worst_result(evidence: &Evidence, id: &InvariantId) -> Option<Invariant> {
    let unreadable = |subject: &str| unknown(format!("the audit of the {subject} could not be read"));
    let mut results = match &evidence.events {
        Some(events) => {
            let results = events.iter().map(|event| earlier_sales::result(event, id));
            results.map(|result| result.unwrap_or_else(|| unreadable("event"))).collect()
        }
        None => vec![unreadable("burst")],
    };
    if evidence.plan.storm.is_some() {
        let storm = evidence.storm_audit.as_ref().and_then(|audit| audit.invariants.get(id).cloned());
        let storm = storm.unwrap_or_else(|| unreadable("storm"));
        results.push(Invariant { detail: format!("retry storm: {}", storm.detail), ..storm });
    }

    // Reversed, so that the first audit wins a tie.
    results.into_iter().rev().max_by_key(|check| check.verdict)
}

/// A shop that sells nothing, or turns away all of a burst's buyers beyond its seats, also oversells nothing.
fn why_too_few_were_served(evidence: &Evidence) -> Option<&'static str> {
    let account = Account::of(&evidence.burst);
    let seats = u64::from(evidence.plan.capacity) * u64::from(evidence.plan.events);
    let needs_sellout = matches!(evidence.race, Race::LastSeat | Race::Election(_));
    if account.served() == 0 {
        Some("no buyer got a ticket or a final rejection, so nothing was tested")
    } else if account.with_ticket == 0 {
        Some("no buyer got a ticket, so nothing was tested")
    } else if needs_sellout
        && account.sold_out == 0
        && account.served() <= seats
        && seats < evidence.plan.buyers.into()
    {
        Some("too few buyers were served to oversell any seat")
    } else {
        None
    }
}

/// I9: each response is a sale, a rejection, or 202 or 503 with `Retry-After`.
fn check_responses(evidence: &Evidence) -> Invariant {
    let served_after_ms = evidence.burst.served_after_ms();
    let is_served = |record: &Record| served_after_ms[&record.index].is_some();
    // A lost response does not count if the buyer learned the outcome from a retry.
    let burst =
        evidence.burst.records.iter().filter(|record| !record.response.is_silent() || !is_served(record));
    // In the storm, buyers close connections on purpose.
    let storm = evidence.storm.iter().filter(|record| !record.response.is_silent());
    let responses: Vec<&PurchaseResponse> = burst.chain(storm).map(|record| &record.response).collect();
    // `sold_out` holds further rejections in compact form.
    let total = responses.len() + evidence.burst.sold_out().count();

    let (errors, labels) = tally(&responses, |response| !response.is_silent() && !response.is_allowed());
    if errors > 0 {
        return fail(format!(
            "{errors} of {total} responses were errors that contention must not cause: {labels}"
        ));
    }
    let (without_response, labels) = tally(&responses, PurchaseResponse::is_silent);
    if without_response > 0 {
        return unknown(format!("{without_response} of {total} requests got no response: {labels}"));
    }
    pass(format!("all {total} responses were a sale, a rejection, or 503 with Retry-After"))
}

/// Returns the number of matching responses, and a breakdown such as `2 × 500 internal, 1 × 502`.
fn tally(responses: &[&PurchaseResponse], matches: fn(&PurchaseResponse) -> bool) -> (u64, String) {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for response in responses.iter().filter(|response| matches(response)) {
        *counts.entry(response.label()).or_default() += 1;
    }
    let parts: Vec<_> = counts.iter().map(|(label, count)| format!("{count} × {label}")).collect();
    (counts.values().sum(), parts.join(", "))
}

/// Checks that no idempotency key got a second result.
fn check_idempotency(evidence: &Evidence) -> Invariant {
    let burst = &evidence.burst.records;
    let requests = burst.len() + evidence.storm.len();
    let violations = storm::wrong_duplicates(burst) + storm::wrong_duplicates(&evidence.storm);
    if violations == 0 {
        pass(format!("{requests} requests got one response per key, a replay of it, or a request to wait"))
    } else {
        fail(format!(
            "{violations} of {requests} responses were a second result for the same idempotency key"
        ))
    }
}

/// Checks that every purchase acknowledged with 201 still exists unchanged.
fn check_durability(evidence: &Evidence) -> Invariant {
    let kept = &evidence.kept;
    if let Some(example) = kept.lost.first() {
        fail(format!(
            "{} of {} completed purchases are missing or have changed: {example}",
            kept.lost.len(),
            kept.seen
        ))
    } else if kept.unreadable > 0 {
        unknown(format!("{} of {} completed purchases could not be read", kept.unreadable, kept.seen))
    } else {
        pass(format!("all {} completed purchases still have their tickets", kept.seen))
    }
}
