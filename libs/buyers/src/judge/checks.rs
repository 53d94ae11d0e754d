//! Checks each invariant against a round's evidence.
//!
//! Most results come from the audits. Only the client side can check I9 (contention causes no unexpected
//! errors), and that every purchase acknowledged with 201 still exists.

use std::collections::{BTreeMap, BTreeSet};

use ticketing_types::audit::{AuditReport, Invariant, Verdict};

use super::{ONE_ANSWER_PER_KEY, SEEN_201};
use crate::{Evidence, Record, storm};

/// The invariants that every release's audit checks. A newer audit may check more.
pub(super) const AUDITED: [&str; 9] = ["I1", "I2", "I3", "I4", "I5", "I6", "I7", "I8", "I10"];

/// Returns the result of each check, by its name.
pub(super) fn all(evidence: &Evidence) -> BTreeMap<String, Invariant> {
    let audits = evidence.audits.iter().flatten().chain(&evidence.storm_audit);
    let reported = audits.flat_map(|audit| audit.invariants.keys().map(String::as_str));
    let names: BTreeSet<&str> = reported.chain(AUDITED).collect();
    let mut checks: BTreeMap<String, Invariant> =
        names.into_iter().map(|name| (name.to_owned(), audited(evidence, name))).collect();
    if !evidence.at_rest {
        let seconds = evidence.plan.rest_timeout.as_secs();
        let not_yet = unknown(format!("purchases or holds were still pending after {seconds} s"));
        worsen(&mut checks, "I6", not_yet);
    }
    checks.insert("I9".into(), check_responses(evidence));
    checks.insert(SEEN_201.into(), seen_201(evidence));
    if evidence.plan.storm.is_some() || evidence.plan.clicks > 1 {
        let burst = &evidence.burst.records;
        let storm = &evidence.storm;
        let requests = burst.len() + storm.len();
        let one_answer = match storm::wrong_duplicates(burst) + storm::wrong_duplicates(storm) {
            0 => pass(format!(
                "{requests} requests got one response per key, a replay of it, or a request to wait"
            )),
            n => {
                fail(format!("{n} of {requests} responses were a second result for the same idempotency key"))
            }
        };
        checks.insert(ONE_ANSWER_PER_KEY.into(), one_answer);
    }
    checks
}

/// Returns one invariant's worst result across all audits.
fn audited(evidence: &Evidence, name: &str) -> Invariant {
    let unread = |what: &str| unknown(format!("the audit of the {what} could not be read"));
    let of = |audit: &AuditReport| audit.invariants.get(name).cloned().unwrap_or_else(|| unread("event"));
    let mut all = match &evidence.audits {
        Some(audits) => audits.iter().map(of).collect(),
        None => vec![unread("burst")],
    };
    if evidence.plan.storm.is_some() {
        let storm = evidence.storm_audit.as_ref().map_or_else(|| unread("storm"), of);
        all.push(Invariant { detail: format!("retry storm: {}", storm.detail), ..storm });
    }
    // Reversed, so that the first audit wins a tie.
    all.into_iter().rev().max_by_key(|check| check.verdict).unwrap_or_else(|| unread("burst"))
}

/// I9: contention causes no 5xx other than 503 with `Retry-After`.
fn check_responses(evidence: &Evidence) -> Invariant {
    // A lost response does not count if the buyer learned the outcome from a retry.
    let served = evidence.burst.served_after_ms();
    let burst = evidence.burst.records.iter().filter(|r| !r.answer.is_silent() || served[&r.index].is_none());
    // In the storm, buyers close connections on purpose.
    let storm = evidence.storm.iter().filter(|r| !r.answer.is_silent());
    let all: Vec<&Record> = burst.chain(storm).collect();
    let total = all.len() + evidence.burst.sold_out.len();
    let count = |wrong: &dyn Fn(&Record) -> bool| {
        let mut labels: BTreeMap<String, u64> = BTreeMap::new();
        for record in all.iter().filter(|r| wrong(r)) {
            *labels.entry(record.answer.label()).or_default() += 1;
        }
        let words: Vec<_> = labels.iter().map(|(label, n)| format!("{n} × {label}")).collect();
        (labels.values().sum::<u64>(), words.join(", "))
    };
    let (wrong, which) = count(&|r| !r.answer.is_silent() && !r.answer.is_allowed());
    if wrong > 0 {
        return fail(format!(
            "{wrong} of {total} responses were errors that contention must not cause: {which}"
        ));
    }
    let (silent, which) = count(&|r| r.answer.is_silent());
    if silent > 0 {
        return unknown(format!("{silent} of {total} requests got no response: {which}"));
    }
    pass(format!("all {total} responses were a sale, a rejection, or 503 with Retry-After"))
}

fn seen_201(evidence: &Evidence) -> Invariant {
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

fn worsen(checks: &mut BTreeMap<String, Invariant>, name: &str, other: Invariant) {
    let check = checks.entry(name.to_owned()).or_insert_with(|| other.clone());
    if other.verdict > check.verdict {
        *check = other;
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
