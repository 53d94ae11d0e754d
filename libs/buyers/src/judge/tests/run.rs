//! The verdicts on sides, experiments and runs, and the exit status.

use super::*;
use crate::Verdict::{Damage, Fail, Incomplete, Pass, Skipped, Unknown, Untested};

/// Returns a round that gets this verdict, for lack of contention if that is `Untested`.
fn round_with(verdict: Verdict) -> RoundReport {
    let mut evidence = correct_round(if verdict == Damage { Strategy::None } else { Strategy::Raft });
    match verdict {
        Damage | Fail => violate_invariant(&mut evidence, I2),
        Unknown => evidence.events = None,
        Untested => first_audit(&mut evidence).capacity = 100,
        _ => {}
    }
    round(&evidence)
}

fn rounds_with(verdicts: &[Verdict]) -> Vec<RoundReport> {
    verdicts.iter().filter(|verdict| **verdict != Skipped).copied().map(round_with).collect()
}

fn threshold(metric: Metric, reading: Reading) -> Threshold {
    let (rule, observed) = (String::new(), String::new());
    Threshold { rule, metric, reading, observed, value: Some(0.0), is_final: false }
}

/// Judges a run whose parts have these verdicts. The threshold applies to the first.
fn judge(parts: &[Verdict], threshold: Option<Threshold>, settings: Run<'_>) -> (Verdict, u8) {
    let mut parts: Vec<_> =
        parts.iter().map(|&verdict| own_experiment(side(rounds_with(&[verdict])))).collect();
    parts[0].thresholds.extend(threshold);
    let result = run(&Run { parts: &parts, ..settings });
    (result.verdict, result.exit_status)
}

#[test]
fn the_exit_status_reflects_the_worst_verdict_and_0_needs_evidence() {
    use Metric::{DoubleCharged, Other, Oversold, Script};
    use Reading::{Met, Missed, NoSamples, Unmeasured};
    let cases: [(&[_], _, _); _] = [
        (&[Pass, Damage, Skipped, Untested], None, (Pass, 0)),
        (&[Pass, Unknown, Fail], Some((Other, Missed)), (Fail, 1)),
        (&[Pass, Unknown], Some((Other, Missed)), (Unknown, 2)),
        (&[Pass], Some((Other, Unmeasured)), (Unknown, 2)),
        (&[Skipped], Some((Other, NoSamples)), (Incomplete, 3)),
        (&[Pass], Some((Other, Missed)), (Fail, 4)),
        (&[Untested], Some((Other, Missed)), (Fail, 4)),
        (&[Damage], Some((Oversold, Missed)), (Fail, 4)),
        // Something must have been tested.
        (&[Untested, Skipped], None, (Untested, 2)),
        (&[Untested, Damage], None, (Damage, 0)),
        (&[Untested], Some((Other, Met)), (Untested, 0)),
        (&[Untested], Some((Script, Met)), (Untested, 2)),
        // So must each threshold.
        (&[Pass], Some((Oversold, Met)), (Pass, 0)),
        (&[Untested, Pass], Some((Oversold, Met)), (Untested, 2)),
        (&[Pass], Some((DoubleCharged, Met)), (Untested, 2)),
        (&[Pass], Some((Script, NoSamples)), (Untested, 2)),
    ];
    for (parts, limit, expected) in cases {
        let threshold = limit.map(|(metric, reading)| threshold(metric, reading));
        assert_eq!(judge(parts, threshold, Run::default()), expected, "{parts:?}, {limit:?}");
    }
}

#[test]
fn a_shared_threshold_is_meant_for_the_strategies_without_expected_damage() {
    let shared = || Run { shares_thresholds: true, ..Run::default() };
    let missed = || Some(threshold(Metric::Other, Reading::Missed));
    assert_eq!(judge(&[Damage], missed(), shared()), (Damage, 0));
    assert_eq!(judge(&[Pass], missed(), shared()), (Fail, 4));
}

#[test]
fn a_late_load_generator_makes_a_run_unknown_unless_it_has_a_violation() {
    let late = || Run { lateness: Some("late".into()), ..Run::default() };
    assert_eq!(judge(&[Damage], Some(threshold(Metric::Other, Reading::Missed)), late()), (Unknown, 2));
    assert_eq!(judge(&[Fail], None, late()), (Fail, 1));
}

#[test]
fn strict_requires_a_tested_result_besides_a_met_threshold() {
    let strict = || Run { is_strict: true, ..Run::default() };
    let met = || Some(threshold(Metric::Other, Reading::Met));
    assert_eq!(judge(&[Untested], met(), strict()), (Untested, 2));
    assert_eq!(judge(&[Pass], met(), strict()), (Pass, 0));
    assert_eq!(judge(&[Damage], met(), strict()), (Damage, 0));
}

#[test]
fn a_stopped_run_is_incomplete_unless_it_has_already_failed() {
    let stopped = || Run { was_stopped: true, ..Run::default() };
    let missed = |is_final| Some(Threshold { is_final, ..threshold(Metric::Other, Reading::Missed) });
    assert_eq!(judge(&[Untested], None, stopped()), (Incomplete, 3));
    assert_eq!(judge(&[Pass], missed(false), stopped()), (Incomplete, 3));
    assert_eq!(judge(&[Pass], missed(true), stopped()), (Fail, 4));
    assert_eq!(judge(&[Fail], missed(false), stopped()), (Fail, 1));
}

#[test]
fn double_clicks_count_as_a_test_even_with_seats_for_all() {
    let mut evidence = correct_round(Strategy::Raft);
    first_audit(&mut evidence).capacity = 100;
    let mut second_click = evidence.burst.records[0].clone();
    second_click.response.replayed = true;
    evidence.burst.add(second_click);

    let sale = side(vec![round(&evidence)]);
    assert_eq!((sale.verdict, exit_status(&[sale])), (Untested, 0));
}

#[test]
fn a_side_passes_only_if_one_round_raced_and_its_control_had_damage() {
    // (the control's rounds, the other side's rounds, its verdict, the experiment's verdict)
    let cases: [(&[_], &[_], _, _); _] = [
        (&[Damage, Untested], &[Untested, Pass], Pass, Pass),
        (&[Damage], &[Untested, Untested], Untested, Untested),
        (&[Damage], &[Pass, Unknown], Unknown, Unknown),
        (&[Damage], &[Skipped], Skipped, Damage),
        (&[Untested], &[Pass], Untested, Untested),
        (&[Skipped], &[Pass], Untested, Untested),
        (&[Unknown], &[Pass], Untested, Unknown),
        (&[Untested], &[Pass, Fail], Fail, Fail),
    ];
    for (control, other, expected_side, expected_experiment) in cases {
        let side = |(setting, verdicts)| Side {
            setting,
            strategy: Strategy::Raft,
            rounds: rounds_with(verdicts),
            unavailable: None,
        };
        let judged = sides(
            [("none", control), ("raft", other)].map(side).into(),
            Some(Control { setting: "none", no_damage: "", rates: None }),
        );
        assert_eq!(judged[1].verdict, expected_side, "{control:?}, {other:?}");
        assert_eq!(experiment(&judged), expected_experiment, "{control:?}, {other:?}");
    }
}

#[test]
fn a_side_that_became_unavailable_is_unknown_unless_it_had_failed() {
    for (verdict, expected) in [(Pass, Unknown), (Damage, Unknown), (Fail, Fail)] {
        let side = Side { unavailable: Some("gone".into()), ..Side::of_round(round_with(verdict)) };
        assert_eq!(sides(vec![side], None)[0].verdict, expected);
    }
}

#[test]
fn the_luck_of_a_side_without_a_guarantee_neither_passes_nor_holds_back_its_experiment() {
    let lucky = || side(vec![round(&correct_round(Strategy::Redis))]);
    assert_eq!(lucky().verdict, Untested);
    assert_eq!(experiment(&[lucky(), lucky()]), Untested);
    assert_eq!(experiment(&[lucky(), side(rounds_with(&[Damage]))]), Damage);
    assert_eq!(experiment(&[lucky(), side(rounds_with(&[Pass]))]), Pass);
}

#[test]
fn contested_seats_count_as_a_test_even_if_the_money_had_no_guarantee() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.payment_key = Some(ticketing_types::PaymentKey::Fresh);
    let result = run(&Run { parts: &[own_experiment(side(vec![round(&evidence)]))], ..Run::default() });
    assert_eq!((result.verdict, result.exit_status), (Untested, 0));
}

/// Judges strategies whose rounds have these verdicts, once as the sides of an experiment, once as those of a
/// sale, and once as a script's runs. Returns the result, which must be the same.
fn judge_strategies(strategies: &[&[Verdict]], is_named: bool, is_strict: bool) -> (Verdict, u8) {
    let side_of = |strategy, verdicts| {
        sides(vec![Side { rounds: rounds_with(verdicts), ..Side::new(strategy, None) }], None).remove(0)
    };
    let strategies = || Strategy::ALL.iter().copied().zip(strategies);
    let whole = || strategies().map(|(strategy, verdicts)| side_of(strategy, verdicts));
    let runs =
        strategies().flat_map(|(strategy, verdicts)| verdicts.chunks(1).map(move |it| side_of(strategy, it)));
    let part = |side| Part::of_strategy(side, Vec::new(), is_named);

    let experiment = Part { sides: whole().collect(), is_named, ..own_experiment(side(Vec::new())) };
    let results = [vec![experiment], whole().map(part).collect(), runs.map(part).collect()].map(|parts| {
        let result = run(&Run { parts: &parts, is_strict, ..Run::default() });
        (result.verdict, result.exit_status)
    });
    assert_eq!(results, [results[0]; 3], "{:?}", Vec::from_iter(strategies()));
    results[0]
}

#[test]
fn strategies_have_one_ranking() {
    // (each strategy's rounds, whether the user named them, the result, the result with --strict)
    let cases: [(&[&[_]], _, _, _); _] = [
        (&[&[Damage], &[Pass]], true, (Pass, 0), (Pass, 0)),
        (&[&[Damage], &[Pass], &[Untested]], true, (Untested, 0), (Untested, 2)),
        (&[&[Damage], &[Untested, Pass]], true, (Pass, 0), (Pass, 0)),
        (&[&[Pass], &[Skipped]], false, (Pass, 0), (Pass, 0)),
        (&[&[Pass], &[Skipped]], true, (Untested, 2), (Untested, 2)),
        (&[&[Fail], &[Skipped]], true, (Fail, 1), (Fail, 1)),
        (&[&[Skipped], &[Skipped]], true, (Incomplete, 3), (Incomplete, 3)),
    ];
    for (strategies, is_named, expected, if_strict) in cases {
        assert_eq!(judge_strategies(strategies, is_named, false), expected, "{strategies:?}");
        assert_eq!(judge_strategies(strategies, is_named, true), if_strict, "{strategies:?}");
    }

    let verdicts = [Skipped, Untested, Pass, Unknown, Damage, Fail];
    for number in 0..6 * 6 * 6 * 4 {
        let [a, b, c] = [1, 6, 36].map(|digit| [verdicts[number / digit % 6]]);
        judge_strategies(&[&a, &b, &c], number / 216 % 2 == 0, number / 432 == 0);
    }
}

#[test]
fn a_lock_that_the_shop_replaced_is_skipped_but_a_violation_stands() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.race = Race::DuplicatePayment;
    evidence.plan.charge_strategy = Some(ticketing_types::ChargeStrategy::Raft);
    assert_eq!(side(vec![round(&evidence)]).verdict, Pass);

    let with_lock = round(&evidence);
    evidence.lock_use.without_lock.insert("billing");
    let replaced = side(vec![with_lock, round(&evidence)]);
    assert_eq!(replaced.verdict, Skipped);
    assert!(replaced.reason.contains("did not use the charge strategy raft"), "{}", replaced.reason);

    violate_invariant(&mut evidence, I4);
    assert_eq!(side(vec![round(&evidence)]).verdict, Fail);
}
