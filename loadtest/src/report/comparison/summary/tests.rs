//! Checks that table cells, findings and thresholds claim no more than the rounds showed.
//!
//! The tests build reports by hand. A *side* is one variant of an experiment, such as `none`, and
//! its *damage* is its oversold seats or extra charges.

use buyers::RoundReport;
use buyers::failover::{Failover, Pause};
use buyers::judge::{CheckId, Reading};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use ticketing_types::audit::InvariantId::{I2, I4};

use super::text::{color_damage, format_table};
use super::*;
use crate::cli::CompareArgs;
use crate::experiment::Experiment;
use crate::explain::caveats::test_support::{assert_snapshot, explanation_of, judged, prose, with_verdict};
use crate::explain::comparison::finding::finding;
use crate::explain::comparison::gaps::{gap, reasons};
use crate::measurements::cell::range;
use crate::measurements::stats::RunStats;
use crate::measurements::threshold::Threshold;
use crate::report::colors::Colors;

mod protections;

fn summary(experiments: &[ExperimentReport]) -> String {
    colored_summary(experiments, Colors::Off)
}

const CASES: u64 = 300;

/// The outcome to generate for a side's rounds.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Outcome {
    Clean,
    /// A race did damage that the strategy does not claim to prevent.
    Damage,
    /// The damage violates the strategy's guarantee.
    Violation,
    /// One round has an unknown check, and another check that failed as expected.
    PartlyUnknown,
    Unknown,
    /// There were seats for all buyers.
    NoShortage,
    Skipped,
}
use Outcome::*;

/// The outcomes to draw from. Repeated entries are more likely.
const OUTCOMES: [Outcome; 10] =
    [Clean, Clean, Clean, Damage, Damage, Violation, PartlyUnknown, Unknown, NoShortage, Skipped];

/// Returns a round of 1000 buyers for 100 seats. `damage` applies only to `Damage` and `Violation`. `refused`
/// counts the tested service's refused writes, if they are known. The only check is I2: no overselling.
fn round(experiment: Experiment, outcome: Outcome, damage: i64, refused: Option<u64>) -> RoundReport {
    let (verdict, check, damage) = match outcome {
        Damage => ("race reproduced", "fail", damage),
        Violation => ("fail", "fail", damage),
        PartlyUnknown => ("race reproduced", "unknown", 0),
        Unknown => ("unknown", "unknown", 0),
        _ => ("pass", "pass", 0),
    };
    let (oversold, double_charged) = if experiment.is_about_seats() { (damage, 0) } else { (0, damage) };
    let times = json!({ "p50": 1.0, "p95": 1.0, "p99": 1.0, "max": 1.0 });
    let refused: serde_json::Map<_, _> =
        refused.map(|n| (experiment.service().to_owned(), n.into())).into_iter().collect();
    let round = json!({
        "seed": 1, "event_id": "e", "strategy": "raft", "charge_strategy": "raft", "payment_key": "stable",
        "unavailable": 0, "unserved": 0, "account": buyers::Account::default(),
        "charged_by_retries": 0, "served_within_ms": {}, "grants_per_sale": {},
        "capacity": 100, "buyers": 1000,
        "sold": 100, "sold_out": if outcome == NoShortage { 0 } else { 900 },
        "oversold": oversold, "undersold": 0,
        "double_charged": double_charged, "charged_without_ticket": 0,
        "ticket_without_charge": 0, "outcomes": {},
        "wall_ms": 1.0, "purchases_per_s": 1.0, "latency_ms": times, "lock_wait_ms": times, "lost_201": 0,
        "refused_writes": refused, "checks": {
            "I2": { "verdict": check, "detail": "" }
        }, "verdict": verdict, "reason": "",
    });
    let round: RoundReport = serde_json::from_value(round).expect("a round");
    let verdict = round.verdict;
    let mut round = with_verdict(round, verdict);
    if outcome == PartlyUnknown {
        round.protections.tested = Verdict::Unknown;
    } else if outcome == NoShortage && experiment.is_about_seats() {
        round = with_verdict(round, Verdict::Untested);
        round.protections.has_raced = false;
        round.reason = "there were seats for all served buyers".to_owned();
    }
    round
}

/// Returns a default experiment whose sides have these rounds.
fn experiment(name: Experiment, rounds: impl FnMut(&str) -> Vec<RoundReport>) -> ExperimentReport {
    experiment_with_flags("", name, rounds)
}

/// Like [`experiment`], with the sides that `flags` select.
fn experiment_with_flags(
    flags: &str,
    name: Experiment,
    mut rounds: impl FnMut(&str) -> Vec<RoundReport>,
) -> ExperimentReport {
    let args = testkit::parse_flags::<CompareArgs>(["compare"].into_iter().chain(flags.split_whitespace()));
    judged(name, &args, |setting, _| rounds(setting))
}

/// What was generated for one side.
#[derive(Debug)]
struct SideCase {
    outcome: Outcome,
    damage: i64,
}

/// Generates an experiment with up to three rounds per side, and returns each side's case with it.
fn random_experiment(rng: &mut StdRng, name: Experiment) -> (ExperimentReport, Vec<SideCase>) {
    let mut cases = Vec::new();
    let report = experiment(name, |_| {
        let outcome = OUTCOMES[rng.random_range(0..OUTCOMES.len())];
        let round_count = rng.random_range(1..4);
        let affected_round = rng.random_range(0..round_count);
        let damage = rng.random_range(1..=900);
        cases.push(SideCase { outcome, damage });
        if outcome == Skipped {
            return Vec::new();
        }

        // `NoShortage` applies to all rounds. Any other outcome applies to one, and the rest are clean.
        let outcome_of =
            |index| if index == affected_round || outcome == NoShortage { outcome } else { Clean };
        (0..round_count).map(|index| round(name, outcome_of(index), damage, Some(0))).collect()
    });
    (report, cases)
}

/// Returns an explanation's sentences, one element per line.
fn sentences(reports: &[ExperimentReport]) -> String {
    let explanation = explanation_of(reports);
    [vec![explanation.happened], explanation.warnings, explanation.why].concat().join("\n") + "\n"
}

/// Returns the first row of the summary table.
fn first_row(reports: &[ExperimentReport]) -> Row {
    Summary::of(reports).groups.remove(0).rows.remove(0)
}

#[test]
#[ignore = "slow"]
fn a_cell_is_0_only_if_a_protection_has_worked_and_the_table_always_fits_one_screen() {
    let names = testkit::parse_flags::<CompareArgs>(["compare"]).experiments;
    let mut zeros = 0;
    for seed in 0..CASES {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut reports = Vec::new();
        for &name in &names {
            let (report, cases) = random_experiment(&mut rng, name);
            check_finding(&report, &cases);

            for (index, (side, &SideCase { outcome, damage })) in report.sides.iter().zip(&cases).enumerate()
            {
                // The first side has no protection, except in `leader-fails`. `lost-reply` has two pairs.
                let control = &cases[if name == Experiment::LostReply { index / 2 * 2 } else { 0 }];
                let race_does_damage =
                    name == Experiment::LeaderFails || matches!(control.outcome, Damage | Violation);
                let damage_range =
                    if side.rounds.len() > 1 { format!("0–{damage}") } else { damage.to_string() };
                let expected = match outcome {
                    Damage => damage_range,
                    Violation => format!("{damage_range} fail"),
                    PartlyUnknown | Unknown => "unknown".to_owned(),
                    Skipped => "skipped".to_owned(),
                    NoShortage if name.is_about_seats() => "untested".to_owned(),
                    Clean | NoShortage if race_does_damage => "0".to_owned(),
                    Clean | NoShortage => "untested".to_owned(),
                };
                if expected == "0" {
                    zeros += 1;
                }
                assert_eq!(
                    report.cell(side).to_string(),
                    expected,
                    "seed {seed}: {name:?}, {}",
                    side.setting
                );
            }
            reports.push(report);
        }

        // Without the other sides' lines, the table fits a terminal of 80 by 24.
        let text = summary(&reports);
        let table = format_table(&Summary::of(&reports), Colors::Off);
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        assert!(table.lines().count() < 24, "{text}");
    }
    assert!(zeros > 100, "the seeds produced only {zeros} cells with a 0");
}

/// Asserts that an experiment's finding and explanation claim no more than its sides showed.
fn check_finding(report: &ExperimentReport, cases: &[SideCase]) {
    let finding = finding(report);
    let notes = reasons(&[report]).join("\n");
    let has = |outcome| cases.iter().any(|case| case.outcome == outcome);
    let is_unknown = has(Unknown) || has(PartlyUnknown);
    assert_eq!(report.verdict.name() == "fail", has(Violation), "{notes}");
    assert_eq!(report.verdict.name() == "unknown", is_unknown && !has(Violation), "{notes}");
    assert_eq!(notes.contains("no round"), has(Skipped), "{notes}");

    // The lesson needs damage on the first side, and none on the protected one.
    let protected = report.sides.iter().find(|side| ["raft", "stable"].contains(&side.setting)).unwrap();
    let is_demonstrated = report.verdict.name() == "pass"
        && cases[0].outcome == Damage
        && report.cell(protected).to_string() == "0";
    let states_lesson = ["Yes", "No.", "A stable"].iter().any(|start| finding.answer.starts_with(start));
    assert_eq!(states_lesson, is_demonstrated, "{}: {cases:?}", finding.answer);

    let explanation = explanation_of(std::slice::from_ref(report));
    let opening_contains = |words| explanation.happened.contains(words);
    let has_problem = has(Violation) || is_unknown;
    assert_eq!(opening_contains("violated an invariant"), has(Violation), "{explanation:?}");
    assert_eq!(opening_contains("cannot say"), is_unknown && !has(Violation), "{explanation:?}");

    // Damage is counted and called expected only in a run without problems.
    let has_counts = opening_contains(", the shop oversold ") || opening_contains(", the shop made ");
    assert_eq!(has_counts, has(Damage) && !has_problem, "{explanation:?}");
    let expects_damage = explanation.why.iter().any(|reason| reason.contains("is expected"));
    assert!(has_counts || !expects_damage, "{explanation:?}");

    // A protection gets credit only if its cell is 0.
    let has_zero = report.sides.iter().any(|side| report.cell(side).to_string() == "0");
    assert_eq!(opening_contains("; with "), has_counts && has_zero, "{explanation:?}");
    // The database gets credit only for a race that did damage without it, and never without the warning.
    let database_side = report.side(report.name.database_alone());
    let is_database_enough =
        database_side.is_some_and(|side| report.cell(side).to_string() == "0") && !has_problem;
    for words in [" stopped the race", "retries still need a stable key"] {
        assert_eq!(prose(&explanation).contains(words), is_database_enough, "{explanation:?}");
    }

    let is_untested = report.verdict.name() == "untested";
    assert_eq!(opening_contains("tested no protection"), is_untested && !has_zero, "{explanation:?}");
    assert_eq!(
        opening_contains("not every protection was tested"),
        is_untested && has_zero,
        "{explanation:?}"
    );
}

#[test]
fn a_failover_that_has_tested_nothing_still_reports_its_pause_and_its_unserved_buyers() {
    let name = Experiment::LeaderFails;
    let mut round = RoundReport { unserved: 105, ..round(name, NoShortage, 0, None) };
    round.checks.insert(CheckId::Election, round.checks[&CheckId::from(I2)].clone());
    let mut report = experiment(name, |_| vec![round.clone()]);
    let longest_pause = Some(Pause { from_ms: 0.0, length_ms: 2500.0 });
    report.failover = Some(Failover { longest_pause, ..Failover::default() });

    let answer = finding(&report).answer;
    assert!(answer.contains("untested with"), "{answer}");
    assert!(answer.ends_with("lock alone; sales paused for 2.5 s; 105 buyers were not served."), "{answer}");
}

#[test]
fn an_expired_session_leaves_the_held_lock_untested_and_its_oversold_seat_is_not_denied() {
    let name = Experiment::LeaderFails;
    let mut expired = round(name, Unknown, 0, None);
    expired.checks.insert(CheckId::HeldLock, expired.checks[&CheckId::from(I2)].clone());
    expired.oversold = 1;
    expired = with_verdict(expired, Verdict::Untested);
    expired.protections.has_raced = false;
    expired.reason = "the session expired".to_owned();
    let sale = round(name, Clean, 0, None);
    let report = [experiment(name, |side| vec![if side == "raft" { sale.clone() } else { expired.clone() }])];

    assert_eq!(
        Vec::from_iter(first_row(&report).damage.iter().flatten().map(Cell::to_string)),
        ["untested", "0"]
    );
    assert_snapshot("expired-session", &sentences(&report));
}

#[test]
fn retries_are_attributed_to_their_experiment_and_its_fault() {
    use Experiment::{DoubleClick, LastTickets, LeaderFails};
    let reports = [(LastTickets, 38), (DoubleClick, 0), (LeaderFails, 2)].map(|(name, retried)| {
        let mut round = round(name, Clean, 0, None);
        round.account.retried.insert("503 lock-unavailable".to_owned(), retried);
        experiment(name, |side| if side == "raft" { vec![round.clone()] } else { Vec::new() })
    });

    assert_snapshot("retries", &format!("{}\n{}", sentences(&reports[..2]), sentences(&reports)));
}

#[test]
fn the_lock_gets_the_credit_only_if_it_ran_without_the_check() {
    let name = Experiment::DoubleClick;
    for (ran_alone, answer, card) in [
        (true, "With the lock, none.", "With the lock alone"),
        (false, "With the lock and check, none.", "With the lock and check"),
    ] {
        let report = experiment(name, |side| match side {
            "none" => vec![round(name, Damage, 5, None)],
            "raft-unfenced" if !ran_alone => Vec::new(),
            "unique" => Vec::new(),
            _ => vec![round(name, Clean, 0, None)],
        });

        assert!(finding(&report).answer.ends_with(answer), "{}", finding(&report).answer);
        assert_eq!(crate::report::scoreboard::of_comparison(&[report])[0].cards[1].title, card);
    }
}

#[test]
fn the_opening_sentence_covers_all_rounds_and_credits_only_a_tested_side() {
    let name = Experiment::LastTickets;

    // (sold and oversold tickets per round without protection, the only other side that ran)
    let cases: [(&[_], &str); 6] = [
        (&[(1000, 900)], "raft-unfenced"),
        (&[(1000, 900)], "raft"),
        (&[(1000, 900)], "atomic"),
        (&[(1000, 900)], "all are skipped"),
        (&[(130, 30), (100, 0)], "raft-unfenced"),
        (&[(95, 1)], "raft-unfenced"),
    ];
    let mut text = String::new();
    for (counts, protected) in cases {
        let damaged = |&(sold, oversold): &(i64, i64)| {
            let mut round = RoundReport { sold, ..round(name, Damage, oversold, None) };

            // A round's tickets count as audited only if it has both I2 and I4 (no duplicate purchase).
            round.checks.insert(I4.into(), round.checks[&CheckId::from(I2)].clone());
            round
        };
        let report = experiment(name, |side| match side {
            "none" => counts.iter().map(damaged).collect(),
            _ if side == protected => vec![round(name, Clean, 0, None)],
            _ => Vec::new(),
        });
        text += &format!("{counts:?}, {protected}:\n  {}\n", explanation_of(&[report]).happened);
    }
    assert_snapshot("opening-sentences", &text);
}

#[test]
fn expected_damage_under_a_lock_is_explained_with_its_count() {
    let reports = [(Experiment::PausedHolder, 1), (Experiment::LostReply, 47)].map(|(name, damage)| {
        let outcome = |side: &str| if name.is_unprotected(side) { Damage } else { Clean };
        experiment(name, |side| vec![round(name, outcome(side), damage, Some(1))])
    });

    assert_snapshot("expected-damage", &sentences(&reports));
}

#[test]
fn expected_damage_is_yellow_a_failure_red_and_a_zero_green() {
    let cell = |count, verdict| Some(Cell { count: Some(range([count])), verdict });
    assert_eq!(
        [cell(5, Verdict::Damage), cell(2, Verdict::Fail), cell(0, Verdict::Pass), None]
            .map(|cell| color_damage(cell, Colors::On)),
        ["\x1b[33m5\x1b[0m", "\x1b[31m2 fail\x1b[0m", "\x1b[32m0\x1b[0m", "–"]
    );
}

#[test]
fn only_the_json_says_that_a_lost_reply_is_a_race() {
    let name = Experiment::LostReply;
    let report = experiment(name, |side| {
        vec![round(name, if name.is_unprotected(side) { Damage } else { Clean }, 50, None)]
    });

    assert!(crate::report::experiment(&report).contains("\ndamage   fresh"));
    assert!(!crate::report::experiment(&report).contains("race"));
    assert_eq!(json!(report)["sides"][0]["verdict"], "race reproduced");
    assert!(explanation_of(&[report]).why[0].contains("a retry needs a stable key, not a lock"));
}

#[test]
fn refused_writes_are_unknown_if_one_round_lacks_them() {
    let name = Experiment::DoubleClick;
    for (counts, expected) in
        [([Some(0), Some(0)], "0"), ([Some(2), Some(7)], "2–7"), ([Some(0), None], "unknown")]
    {
        let report = experiment(name, |_| counts.map(|count| round(name, Clean, 0, count)).into());
        let details = crate::report::experiment(&report);
        assert!(details.contains(&format!("writes refused by checkout: none {expected}, ")), "{details}");
    }
}

#[test]
fn the_note_on_an_untested_side_names_the_true_cause() {
    use Experiment::{DoubleClick, LastTickets};
    for (name, unprotected, others, cause) in [
        (LastTickets, NoShortage, NoShortage, "there were seats for all"),
        (LastTickets, Clean, Clean, "no seat was oversold without"),
        (DoubleClick, Clean, Clean, "no card was charged twice without"),
        (LastTickets, Unknown, Clean, "has no result"),
    ] {
        let report = experiment(name, |side| {
            vec![round(name, if side == "none" { unprotected } else { others }, 0, None)]
        });
        let notes = reasons(&[&report]).join("\n");
        assert!(notes.contains(cause), "{notes}");
        assert!(!notes.contains("damage ("), "{notes}");
        assert_eq!(notes.matches("untested (").count(), 1, "{notes}");
    }
}

#[test]
fn a_race_that_oversells_nothing_is_not_called_harmless() {
    let name = Experiment::LastTickets;
    let report = experiment(name, |side| {
        vec![RoundReport { sold_out: 0, ..round(name, if side == "none" { Damage } else { Clean }, 0, None) }]
    });
    let notes = reasons(&[&report]).join("\n");
    assert!(notes.contains("with no protection): the shop's records are wrong"), "{notes}");
    assert!(!notes.contains("either"), "{notes}");
}

#[test]
fn extra_charges_of_a_retry_storm_are_counted_and_blamed_on_the_charge_settings() {
    let name = Experiment::LastTickets;
    let mut round = round(name, Damage, 0, None);
    let storm = json!({
        "event_id": "s", "buyers": 40, "requests": 80, "sold": 69, "double_charged": 29,
        "wrong_duplicates": 0, "outcomes": {},
    });
    round.storm = serde_json::from_value(storm).unwrap();
    round.charge_strategy = ticketing_types::ChargeStrategy::None;

    let notes = reasons(&[&experiment(name, |_| vec![round.clone()])]).join("\n");
    assert!(notes.contains("29 extra charges, with the charge strategy none and stable"), "{notes}");
}

#[test]
fn a_lock_is_untested_and_not_damaged_if_retries_have_made_all_its_extra_charges() {
    let name = Experiment::DoubleClick;
    let report = experiment(name, |side| {
        let mut round = round(name, Damage, if side == "none" { 35 } else { 8 }, None);
        round.charged_by_retries = 8;
        if side != "none" {
            round.protections.tested = Verdict::Untested;
            round.protections.has_only_retry_charges = true;
        }
        vec![round]
    });
    assert_eq!(
        report.sides.iter().map(|side| report.cell(side).to_string()).collect::<Vec<_>>(),
        ["35", "untested", "untested", "untested"]
    );
    assert_eq!(gap(&report).as_deref(), Some("50 buyers click twice"));

    // The warning sums the 8 charges of each of the four sides.
    assert!(explanation_of(&[report]).warnings[0].contains("32 extra charges"));
}

#[test]
fn a_threshold_is_not_missed_by_a_count_that_is_unknown() {
    let threshold = Threshold::try_from("sold > 100".to_owned()).unwrap();
    let check =
        threshold.measure(&[], &round(Experiment::LastTickets, Unknown, 0, None), &Default::default());
    assert_eq!(check.reading, Reading::Unmeasured);
    assert_eq!(check.value, None);
}

#[test]
fn a_latency_threshold_says_that_it_includes_requests_without_a_response() {
    let result =
        json!({ "rule": "max<9", "observed": "6ms", "value": 6.0, "passed": true, "aborted": false });
    let mut stats = RunStats::default();

    // The status 0 stands for requests without a response.
    let timeouts = json!({ "0": { "count": 35, "avg_ms": 6.0, "min_ms": 6.0, "max_ms": 6.0 } });
    stats.total.statuses = serde_json::from_value(timeouts).unwrap();
    let threshold = Threshold::try_from("max<9".to_owned()).unwrap();
    let report = round(Experiment::LastTickets, Clean, 0, None);
    let check = threshold.measure(&[serde_json::from_value(result).unwrap()], &report, &stats);
    assert_eq!(check.observed, "6ms for all requests, including 35 without a response");
}

#[test]
fn an_error_rate_is_unknown_if_goose_has_counted_requests_that_were_not_sent() {
    let report = round(Experiment::LastTickets, Clean, 0, None);
    for (rule, prevented, reading) in [
        ("error-rate<9", 0, Reading::Met),
        ("error-rate<9", 36, Reading::Unmeasured),
        ("p95<9", 36, Reading::Met),
    ] {
        let result = json!({
            "rule": rule,
            "observed": "6",
            "value": 6.0,
            "passed": true,
            "aborted": false
        });
        let stats = RunStats { prevented, ..Default::default() };
        let threshold = Threshold::try_from(rule.to_owned()).unwrap();
        let check = threshold.measure(&[serde_json::from_value(result).unwrap()], &report, &stats);
        assert_eq!(check.reading, reading, "{rule}");
    }
}
