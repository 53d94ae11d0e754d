//! Tests that the sentence explaining a verdict is consistent with that verdict.

use super::*;
use crate::stats::ServedWithin;

/// Returns the reason for the verdict on a strategy that ran only this round.
fn reason(evidence: &Evidence) -> String {
    side(vec![round(evidence)]).reason
}

#[test]
fn a_race_that_oversells_nothing_names_the_check_that_has_failed() {
    let mut evidence = correct_round(Strategy::None);
    // I1 requires that available, held and sold seats add up to the capacity.
    violate_invariant(&mut evidence, I1);
    assert!(reason(&evidence).ends_with("but the race left wrong records (I1: broken)"));
}

#[test]
fn a_missing_audit_is_named_once_and_gives_no_counts() {
    let mut evidence = Evidence { events: None, ..correct_round(Strategy::None) };
    assert_eq!(reason(&evidence).matches("could not be read").count(), 1);

    // A lost purchase changes the verdict, but there are still no counts to show.
    evidence.kept.lost.push("p-1 is unknown".into());
    assert!(!reason(&evidence).contains("sold"));
}

#[test]
fn unserved_buyers_show_in_the_reason_and_the_percentiles() {
    let mut evidence = correct_round(Strategy::None);
    evidence.burst.records[3].response = response(503, Some("busy"));
    assert!(reason(&evidence).contains("buyers were not served"));

    // Three of the four buyers were served, after 1, 2 and 3 ms.
    let within = side(vec![round(&evidence)]).medians.served_within_ms;
    assert_eq!(within, ServedWithin { p50: Some(2.0), p95: None, p99: None });
}
