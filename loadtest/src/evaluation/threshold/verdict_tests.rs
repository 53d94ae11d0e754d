//! Checks that each figure that a threshold reads can change its verdict.

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::json;

use super::*;
use crate::evaluation::caveats::test_support;
use crate::evaluation::conclusion::State::{Fail, Incomplete, Pass, Unknown, Untested};
use crate::measurements::stats::RequestStats;

/// Changes one figure of a sale.
type Change = fn(&mut RoundReport, &mut RunStats);

/// Evaluates `rule` for a clean sale of 10 tickets after `change`. goose has measured no errors.
fn check(rule: &str, change: Change) -> (Threshold, Check) {
    let mut report = test_support::round(&mut StdRng::seed_from_u64(1), 20, 10, &[]);
    report.checks.insert("I10".to_owned(), report.checks["I2"].clone());
    let tickets = json!({ "events": 1, "seats": 10, "sold_out": 10, "contested": 1, "double_clicks": 1 });
    let kind = |name: &str, per_s| RequestStats {
        method: "POST".to_owned(),
        name: name.to_owned(),
        count: 20,
        per_s,
        ..RequestStats::default()
    };
    let mut stats = RunStats {
        tickets: serde_json::from_value(tickets).unwrap(),
        ticket_latencies_ms: vec![5.0; 10],
        total: kind("", 30.0),
        kinds: vec![kind("/other", 10.0), kind("/buy", 20.0)],
        ..RunStats::default()
    };
    change(&mut report, &mut stats);

    let result = json!({ "rule": rule, "observed": "0%", "value": 0.0, "passed": true, "aborted": false });
    let threshold = Threshold::parse(rule).expect(rule);
    let check = threshold.check(&[serde_json::from_value(result).unwrap()], &report, &stats);
    (threshold, check)
}

#[test]
fn each_figure_changes_the_verdict_of_its_threshold() {
    // (a rule that a clean sale meets, a change, the verdict after it)
    let cases: [(&str, Change, State); _] = [
        ("oversold == 0", |report, _| report.oversold = 1, Fail),
        ("oversold == 0", |_, stats| stats.tickets.as_mut().unwrap().contested = 0, Untested),
        ("oversold == 0", |report, _| drop(report.checks.remove("I2")), Unknown),
        ("undersold == 0", |report, _| report.undersold = 1, Fail),
        (
            "undersold == 0",
            |report, _| report.checks.get_mut("I10").unwrap().verdict = Verdict::Unknown,
            Unknown,
        ),
        ("double_charged == 0", |report, _| report.double_charged = 1, Fail),
        ("double_charged == 0", |_, stats| stats.tickets.as_mut().unwrap().double_clicks = 0, Untested),
        ("sold == 10", |report, _| report.sold = 9, Fail),
        ("sold == 10", |report, _| drop(report.checks.remove("I10")), Pass),
        ("rps > 25", |_, stats| stats.total.per_s = 25.0, Fail),
        ("rps < 35", |_, stats| stats.total.count = 0, Unknown),
        ("rps > 15 for POST /buy", |_, stats| stats.kinds[1].per_s = 15.0, Fail),
        ("rps > 15 for POST /buy", |_, stats| stats.kinds.truncate(1), Unknown),
        ("ticket_max < 9", |_, stats| stats.ticket_latencies_ms[0] = 9.0, Fail),
        // A buyer had stopped waiting for her ticket.
        ("ticket_max < 9", |report, _| (report.sold, report.unserved) = (11, 1), Unknown),
        // Requests that were not sent cannot hide an error rate of 0.
        ("error-rate<1", |_, stats| stats.prevented = 1, Pass),
    ];
    for (rule, change, verdict) in cases {
        assert_eq!(check(rule, |_, _| {}).1.verdict, Pass, "{rule}");
        assert_eq!(check(rule, change).1.verdict, verdict, "{rule}");
    }
}

#[test]
fn after_ctrl_c_a_count_keeps_its_verdict_only_above_its_limit() {
    for (rule, verdict) in [("sold <= 9", Fail), ("sold > 9", Pass), ("sold <= 10", Incomplete)] {
        let (threshold, check) = check(rule, |_, _| {});
        assert_eq!(threshold.when_cut_short(check).verdict, verdict, "{rule}");
    }
}
