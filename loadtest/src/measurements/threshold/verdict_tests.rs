//! Checks that each figure that a threshold reads can change its verdict.

use buyers::Verdict::{self, Fail, Incomplete, Pass, Unknown, Untested};
use buyers::judge::{CheckId, Side};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::json;
use ticketing_types::audit::InvariantId::{I2, I10};

use super::*;
use crate::explain::caveats::test_support;
use crate::measurements::stats::RequestStats;

/// Changes one figure of a sale.
type Change = fn(&mut RoundReport, &mut RunStats);

/// Judges `rule` for a clean sale of 10 tickets after `change`. goose has measured no errors.
fn check(rule: &str, change: Change, was_stopped: bool) -> Verdict {
    let mut report = test_support::round(&mut StdRng::seed_from_u64(1), 20, 10, &[]);
    report.checks.insert(I10.into(), report.checks[&CheckId::from(I2)].clone());
    let kind = |name: &str, per_s| RequestStats {
        method: "POST".to_owned(),
        name: name.to_owned(),
        count: 20,
        per_s,
        ..RequestStats::default()
    };
    let mut stats = RunStats {
        ticket_latencies_ms: vec![5.0; 10],
        total: kind("", 30.0),
        kinds: vec![kind("/other", 10.0), kind("/buy", 20.0)],
        ..RunStats::default()
    };
    change(&mut report, &mut stats);

    let result = json!({ "rule": rule, "observed": "0%", "value": 0.0, "passed": true, "aborted": false });
    let threshold = Threshold::parse(rule).expect(rule);
    let measured = threshold.measure(&[serde_json::from_value(result).unwrap()], &report, &stats);
    measured
        .judge(
            judge::sides(vec![Side::of_round(report)], None).first(),
            &judge::Run { was_stopped, ..judge::Run::default() },
        )
        .verdict
}

#[test]
fn each_figure_changes_the_verdict_of_its_threshold() {
    // (a rule that a clean sale meets, a change, the verdict after it)
    let cases: [(&str, Change, Verdict); _] = [
        ("oversold == 0", |report, _| report.oversold = 1, Fail),
        ("oversold == 0", |report, _| report.protections.contention.last_seats = 0, Untested),
        ("oversold == 0", |report, _| drop(report.checks.remove(&I2.into())), Unknown),
        ("undersold == 0", |report, _| report.undersold = 1, Fail),
        (
            "undersold == 0",
            |report, _| {
                report.checks.get_mut(&I10.into()).unwrap().verdict = ticketing_types::audit::Verdict::Unknown
            },
            Unknown,
        ),
        ("undersold == 0", |report, _| report.sold_out = 0, Untested),
        ("double_charged == 0", |report, _| report.double_charged = 1, Fail),
        ("double_charged == 0", |report, _| report.protections.contention.double_clicks = 0, Untested),
        ("sold == 10", |report, _| report.sold = 9, Fail),
        ("sold == 10", |report, _| drop(report.checks.remove(&I10.into())), Pass),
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
        assert_eq!(check(rule, |_, _| {}, false), Pass, "{rule}");
        assert_eq!(check(rule, change, false), verdict, "{rule}");
    }
}

#[test]
fn after_ctrl_c_a_count_keeps_its_verdict_only_above_its_limit() {
    for (rule, verdict) in [("sold <= 9", Fail), ("sold > 9", Pass), ("sold <= 10", Incomplete)] {
        assert_eq!(check(rule, |_, _| {}, true), verdict, "{rule}");
    }
}
