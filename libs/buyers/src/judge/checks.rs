//! Checks each invariant against a round's evidence.
//!
//! Most results come from the audits. Only the client side can check I9 (contention causes no unexpected
//! errors), and that every purchase acknowledged with 201 still exists. "The audit" in
//! `docs/reference/api.md` defines the numbered invariants.

use std::collections::{BTreeMap, BTreeSet};

use ticketing_types::audit::{AuditReport, Invariant, Verdict};

use super::{ONE_ANSWER_PER_KEY, SEEN_201};
use crate::{Evidence, PurchaseResponse, Record, storm};

/// The invariants that every release's audit checks. A newer audit may check more.
pub(super) const AUDITED: [&str; 9] = ["I1", "I2", "I3", "I4", "I5", "I6", "I7", "I8", "I10"];

/// Returns the result of each check, by its name.
pub(super) fn all(evidence: &Evidence) -> BTreeMap<String, Invariant> {
    let audits = evidence.audits.iter().flatten().chain(&evidence.storm_audit);
    let reported_names = audits.flat_map(|audit| audit.invariants.keys().map(String::as_str));
    let names: BTreeSet<&str> = reported_names.chain(AUDITED).collect();
    let mut checks: BTreeMap<String, Invariant> =
        names.into_iter().map(|name| (name.to_owned(), worst_audit_result(evidence, name))).collect();

    // I6 requires that every purchase, hold and payment finishes.
    if !evidence.at_rest {
        let seconds = evidence.plan.rest_timeout.as_secs();
        let still_pending = unknown(format!("purchases or holds were still pending after {seconds} s"));
        insert_if_worse(&mut checks, "I6", still_pending);
    }

    checks.insert("I9".into(), check_responses(evidence));
    checks.insert(SEEN_201.into(), check_durability(evidence));
    let repeats_keys = evidence.plan.storm.is_some() || evidence.plan.clicks > 1;
    if repeats_keys {
        checks.insert(ONE_ANSWER_PER_KEY.into(), check_idempotency(evidence));
    }
    checks
}

/// Returns one invariant's worst result across all audits.
fn worst_audit_result(evidence: &Evidence, name: &str) -> Invariant {
    let unreadable = |subject: &str| unknown(format!("the audit of the {subject} could not be read"));
    let result_in =
        |audit: &AuditReport| audit.invariants.get(name).cloned().unwrap_or_else(|| unreadable("event"));

    let mut results = match &evidence.audits {
        Some(audits) => audits.iter().map(result_in).collect(),
        None => vec![unreadable("burst")],
    };
    if evidence.plan.storm.is_some() {
        let storm = match &evidence.storm_audit {
            Some(audit) => result_in(audit),
            None => unreadable("storm"),
        };
        results.push(Invariant { detail: format!("retry storm: {}", storm.detail), ..storm });
    }

    // Reversed, so that the first audit wins a tie.
    results.into_iter().rev().max_by_key(|check| check.verdict).unwrap_or_else(|| unreadable("burst"))
}

/// I9: each response is a sale, a rejection, or 202 or 503 with `Retry-After`.
fn check_responses(evidence: &Evidence) -> Invariant {
    let served_after_ms = evidence.burst.served_after_ms();
    let is_served = |record: &Record| served_after_ms[&record.index].is_some();
    // A lost response does not count if the buyer learned the outcome from a retry.
    let burst =
        evidence.burst.records.iter().filter(|record| !record.answer.is_silent() || !is_served(record));
    // In the storm, buyers close connections on purpose.
    let storm = evidence.storm.iter().filter(|record| !record.answer.is_silent());
    let answers: Vec<&PurchaseResponse> = burst.chain(storm).map(|record| &record.answer).collect();
    // `sold_out` holds further rejections in compact form.
    let total = answers.len() + evidence.burst.sold_out.len();

    let (errors, labels) = tally(&answers, |answer| !answer.is_silent() && !answer.is_allowed());
    if errors > 0 {
        return fail(format!(
            "{errors} of {total} responses were errors that contention must not cause: {labels}"
        ));
    }
    let (unanswered, labels) = tally(&answers, PurchaseResponse::is_silent);
    if unanswered > 0 {
        return unknown(format!("{unanswered} of {total} requests got no response: {labels}"));
    }
    pass(format!("all {total} responses were a sale, a rejection, or 503 with Retry-After"))
}

/// Returns the number of matching responses, and a breakdown such as `2 × 500 internal, 1 × 502`.
fn tally(answers: &[&PurchaseResponse], matches: fn(&PurchaseResponse) -> bool) -> (u64, String) {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for answer in answers.iter().filter(|answer| matches(answer)) {
        *counts.entry(answer.label()).or_default() += 1;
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

/// Stores `result` under this name, unless the existing result is at least as bad.
fn insert_if_worse(checks: &mut BTreeMap<String, Invariant>, name: &str, result: Invariant) {
    let check = checks.entry(name.to_owned()).or_insert_with(|| result.clone());
    if result.verdict > check.verdict {
        *check = result;
    }
}

pub(super) fn pass(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Pass, detail }
}

pub(super) fn unknown(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Unknown, detail }
}

pub(super) fn fail(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Fail, detail }
}
