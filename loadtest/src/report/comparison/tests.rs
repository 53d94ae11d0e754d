//! Tests the terminal summary and scoreboard against randomly generated comparisons.

use buyers::failover::{Failover, Pause};
use buyers::judge::CheckId;
use buyers::{Plan, RoundReport, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use ticketing_types::audit::{Invariant, InvariantId, Verdict as Outcome};

use super::*;
use crate::cli::CompareArgs;
use crate::experiment::Experiment;
use crate::explain::caveats::test_support::{self, check_summary, count_before, prose};
use crate::measurements::conditions::Conditions;
use crate::measurements::experiment_report::ExperimentReport;
use crate::report::scoreboard;
use crate::report::wrap::rows;

/// What goes wrong in a generated run.
struct Problems {
    /// Responses that left buyers unserved, such as `503 overloaded`.
    unserved_labels: Vec<&'static str>,
    /// Responses that made served buyers retry.
    retry_labels: Vec<&'static str>,
    /// The probability of each abnormal verdict, per side.
    chance: f64,
}

/// Generates the only round of one side (variant) of an experiment, or none if that side is skipped.
fn random_rounds(
    rng: &mut StdRng,
    name: Experiment,
    setting: &str,
    plan: &Plan,
    problems: &Problems,
) -> Vec<RoundReport> {
    let labels = if rng.random_bool(0.25) { problems.unserved_labels.as_slice() } else { &[] };
    let mut round = test_support::round(rng, plan.buyers.into(), plan.capacity.into(), labels);
    if rng.random_bool(0.25) {
        test_support::add_retries(rng, &mut round, &problems.retry_labels);
    }
    let check = |verdict| Invariant { verdict, detail: "3 purchases pending".to_owned() };
    round.checks.insert(CheckId::Election, check(Outcome::Pass));

    let is_skipped = rng.random_bool(problems.chance);
    let is_unknown = rng.random_bool(problems.chance);
    let has_retries = rng.random_bool(problems.chance);
    let is_broken = rng.random_bool(problems.chance);
    let is_unprotected = name.is_unprotected(setting);
    if is_skipped {
        return Vec::new();
    } else if is_unknown {
        round.checks.insert(InvariantId::I4.into(), check(Outcome::Unknown));
        round.verdict = Verdict::Unknown;
    } else if has_retries && name == Experiment::DeliveredTwice {
        round.checks.insert(CheckId::Retries, check(Outcome::Unknown));
        round.double_charged = 6;
        round.charged_by_retries = 6;
        round.verdict = Verdict::Unknown;
    } else if is_unprotected || is_broken {
        let damage = if name.is_about_seats() { &mut round.oversold } else { &mut round.double_charged };
        *damage = rng.random_range(1..plan.buyers).into();
        round.verdict = if is_unprotected { Verdict::Damage } else { Verdict::Fail };
    }
    let verdict = round.verdict;
    vec![test_support::with_verdict(round, verdict)]
}

/// Generates the round that holds a lock across an election. One seed in 25 fails, and one is inconclusive.
fn held_lock_round(seed: u64) -> RoundReport {
    let (check, verdict, oversold) = match seed % 25 {
        0 => (Outcome::Fail, Verdict::Fail, 1),
        1 => (Outcome::Unknown, Verdict::Untested, 1),
        _ => (Outcome::Pass, Verdict::Pass, 0),
    };
    let mut round = test_support::round(&mut StdRng::seed_from_u64(seed), 2, 1, &[]);
    round.checks.insert(CheckId::HeldLock, Invariant { verdict: check, detail: String::new() });
    let mut round = RoundReport { oversold, ..test_support::with_verdict(round, verdict) };
    round.protections.has_raced = verdict == Verdict::Pass;
    round
}

/// Generates results for the experiments that `args` selects.
fn random_comparison(seed: u64, args: &CompareArgs) -> Comparison {
    let rng = &mut StdRng::seed_from_u64(seed);
    let problems = Problems {
        unserved_labels: test_support::labels(rng),
        retry_labels: test_support::labels(rng),
        chance: [0.0, 0.04][rng.random_range(0..2)],
    };
    let mut experiments = Vec::new();
    for &name in &args.experiments {
        let report = test_support::judged(name, args, |setting, plan| match (name, setting) {
            (Experiment::LeaderFails, "raft-unfenced") => vec![held_lock_round(seed)],
            _ => random_rounds(rng, name, setting, plan, &problems),
        });

        let longest_pause = Some(Pause { from_ms: 0.0, length_ms: 1300.0 });
        let failover =
            (name == Experiment::LeaderFails).then(|| Failover { longest_pause, ..Failover::default() });
        experiments.push(ExperimentReport { failover, ..report });
    }
    let conditions = Conditions { surroundings: test_support::surroundings(rng), ..Conditions::default() };
    Comparison { conditions, ..test_support::comparison(&experiments) }
}

/// Sums the numbers in parentheses in a summary's "(buyers not served)" rows.
fn unserved_in_table(summary: &str) -> i64 {
    let rows = summary.lines().filter(|line| line.contains("(buyers not served)"));
    let cells = rows.flat_map(|row| row.split(['(', ')']));
    cells.filter_map(|cell| cell.parse::<i64>().ok()).sum()
}

#[test]
fn the_buyers_of_a_comparison_add_up_and_no_sentence_contradicts_a_count() {
    let args = testkit::parse_flags::<CompareArgs>(["compare", "--quick"]);
    let mut smooth = 0;
    let mut shortened = 0;
    let mut too_long = 0;
    for seed in 0..300 {
        let comparison = random_comparison(seed, &args);
        let conditions = comparison.conditions.clone();
        let results = crate::compare::results(&args, conditions, comparison.experiments.clone(), Vec::new());
        let conclusion = crate::commands::conclude(&results, false);
        let explanation = conclusion.explanation.as_ref().unwrap();
        let rounds: Vec<_> = comparison.experiments.iter().flat_map(ExperimentReport::rounds).collect();
        check_summary(&conclusion, &rounds, &comparison.conditions.surroundings);

        // Colors change nothing but the escape codes.
        let [text, colored] = [Colors::Off, Colors::On].map(|colors| {
            let shows_details = false;
            terminal_summary(&comparison, &conclusion, &args.out, shows_details, colors).concat()
                + &conclusion.colored_text(colors)
        });
        assert_eq!(console::strip_ansi_codes(&colored), text);

        // The table has the unserved buyers of each side.
        let unserved: i64 = rounds.iter().map(|round| round.unserved).sum();
        assert_eq!(unserved_in_table(&text), unserved, "{text}");

        // The prose names failures, charges by retries, and experiments without a result.
        let has_failed = rounds.iter().any(|round| round.verdict == Verdict::Fail);
        assert_eq!(explanation.happened.contains("violated an invariant"), has_failed, "{text}");
        let by_retries: i64 = rounds.iter().map(|round| round.charged_by_retries).sum();
        assert_eq!(
            count_before(&prose(explanation), " extra charges, which no lock"),
            by_retries.unsigned_abs()
        );
        for experiment in &comparison.experiments {
            let lacks_result = |side| {
                ["unknown", "untested", "skipped"].contains(&experiment.cell(side).to_string().as_str())
            };
            let has_gap = experiment.sides.iter().any(lacks_result);
            assert_eq!(conclusion.reason.contains(&experiment.scenario), has_gap, "{text}");
        }
        if let Some(next) = explanation.next().filter(|next| next.command.contains(" compare ")) {
            assert!(next.command.contains(" --out loadtest-report/"), "{next:?}");
        }

        // The scoreboard never hides a failure.
        let mut cards =
            scoreboard::of_comparison(&comparison.experiments).into_iter().flat_map(|row| row.cards);
        assert_eq!(cards.any(|card| card.title.contains("invariant was violated")), has_failed, "{text}");

        // Only the banner of a pass says that the protections held.
        if conclusion.verdict.is_problem() {
            assert!(
                !html::page(&comparison, &conclusion, &Default::default()).contains("protections held"),
                "{text}"
            );
        }

        // The summary fits one screen, but never at the cost of a warning.
        let is_smooth =
            explanation.warnings.is_empty() && !has_failed && !conclusion.reason.contains("Not tested");
        let rows_max = if is_smooth { 24 } else { 30 };
        if rows(&text) > rows_max {
            // It may be longer only if it would not fit even without its reasons.
            let reasons: usize = explanation.why.iter().map(|why| rows(&crate::report::wrap(why, 0))).sum();
            assert!(!is_smooth && rows(&text) - reasons > rows_max, "seed {seed}:\n{text}");
            too_long += 1;
        }
        assert!(
            explanation.warnings.iter().all(|warning| text.contains(&crate::report::wrap(warning, 0))),
            "{text}"
        );
        if is_smooth {
            smooth += 1;
        }
        // A shortened summary says that a report has "N more notes".
        if text.contains("more note") {
            shortened += 1;
        }
    }

    // The seeds cover both runs without problems and summaries that had to be shortened.
    assert!(smooth > 20, "{smooth} smooth, {shortened} shortened");
    assert!(shortened > 5, "{smooth} smooth, {shortened} shortened");
    assert!(too_long <= 2, "{too_long} summaries exceed the screen");
}
