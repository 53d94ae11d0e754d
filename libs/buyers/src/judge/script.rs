//! Checks that a k6 script's purchases reached the strategy under test.
//!
//! A ticket, "sold out", a declined card and a per-buyer limit are normal outcomes. A purchase that fails for
//! any other reason did not compete for a seat, so a clean audit says nothing about it. The script may have
//! caused that itself, so it is not a violation either.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ticketing_types::ProblemKind;

use crate::{Evidence, PurchaseResponse};

/// Limits for a description: how many kinds of response it lists, and each one's reason in characters.
const KINDS_SHOWN_MAX: usize = 3;
const REASON_LEN_MAX: usize = 200;

/// Returns the reasons why a clean audit would not prove that the strategy works.
pub(super) fn gaps(evidence: &Evidence) -> Vec<String> {
    let responses = || evidence.burst.requests().map(|request| request.response);
    let sent = responses().count();
    if sent == 0 {
        return vec!["the script sent no purchase to `${__ENV.BASE_URL}/v1/purchases`".to_owned()];
    }

    let is_busy = |response: &PurchaseResponse| matches!(response.status, Some(429 | 503));
    let mut rejected = Vec::new();
    let mut without_response = 0;
    evidence.burst.for_each_buyer(|requests| {
        // A lost response does not count if the buyer learned the outcome from a retry.
        if !requests.iter().any(|request| request.response.is_final()) {
            without_response += requests.iter().filter(|request| request.response.is_silent()).count();
        }
        let responses =
            requests.iter().map(|request| request.response).filter(|response| !response.is_silent());
        rejected.extend(responses.clone().filter(|response| !is_normal(response) && !is_busy(response)));
        // A busy shop counts only if it served no retry.
        rejected.extend(responses.clone().next_back().filter(|response| is_busy(response)));
    });

    let mut gaps = Vec::new();
    if !rejected.is_empty() {
        gaps.push(format!("{} of {sent} purchases were rejected: {}", rejected.len(), describe(&rejected)));
    }
    if without_response > 0 {
        // Such a purchase may still have bought a ticket, so the checks below do not apply.
        gaps.push(format!("{without_response} of {sent} purchases got no response"));
        return gaps;
    }

    let has_status = |status| responses().any(|response| response.status == Some(status));
    let has_sold_nothing = evidence.events.is_some() && evidence.increase(|it| it.sold + it.returned) == 0;
    let without_ticket: Vec<_> = responses().filter(|response| is_normal(response)).collect();
    gaps.push(match (has_status(201), has_status(202), has_sold_nothing) {
        (true, _, true) => "the audit counts no new ticket: are the keys those of earlier purchases?".into(),
        (_, true, true) => "the purchases that returned 202 got no ticket".into(),
        (true, ..) | (_, true, _) => return gaps,
        (.., false) if rejected.iter().any(|response| is_busy(response)) => "no response had a ticket".into(),
        _ if without_ticket.is_empty() => "the script bought nothing".into(),
        _ => format!("the script bought nothing: {}", describe(&without_ticket)),
    });
    gaps
}

fn is_normal(response: &PurchaseResponse) -> bool {
    matches!(response.status, Some(201 | 202 | 402 | 409))
        || response.problem_kind() == Some(ProblemKind::LimitReached)
}

/// Lists the most frequent responses, each with the shop's first reason.
fn describe(responses: &[&PurchaseResponse]) -> String {
    let mut kinds = BTreeMap::new();
    for response in responses {
        kinds.entry(response.label()).or_insert((0, &response.detail)).0 += 1;
    }
    let mut kinds = Vec::from_iter(kinds);
    kinds.sort_by_key(|&(_, (count, _))| Reverse(count));

    let kinds = kinds.into_iter().take(KINDS_SHOWN_MAX).map(|(label, (count, reason))| match reason {
        Some(reason) => {
            // The reason may echo the script's input and is printed to a terminal, so sanitize it.
            let reason: String = reason.chars().filter(|c| !c.is_control()).take(REASON_LEN_MAX).collect();
            format!("{count} × {label} ({reason})")
        }
        None => format!("{count} × {label}"),
    });
    kinds.collect::<Vec<_>>().join(", ")
}
