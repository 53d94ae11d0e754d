//! Explains the `traffic` experiment.
//!
//! The experiment sends buyers at several arrival rates, with and without the lock. Its [`Curve`] has one
//! [`Point`] per rate. It passes if the shop oversold without the lock (*damage*), but never with it.

use buyers::Verdict;
use ticketing_types::plural;

use super::finding::Finding;
use crate::explain::caveats::Caveats;
use crate::measurements::experiment_report::ExperimentReport;
use crate::measurements::traffic::{Curve, Estimate, Point};

const FORMULA: &str = "oversold tickets ≈ seats × buyers per second × time from read to write";

const FORMULA_LIMITS: &str = "The rule is for a write that overwrites the stock, as in \"set free = 41\". A \
    shop that checks and then subtracts (\"free - 1\"), or counts and then inserts, races only at the last \
    seats.";

impl Curve {
    /// Returns the experiment's overall result. `report` is the report that contains this curve.
    pub(crate) fn finding(&self, report: &ExperimentReport) -> Finding {
        let outcome = report.verdict;
        let mut short = match (outcome, self.first_damage()) {
            (Verdict::Fail, _) => "the lock and check violated an invariant".to_owned(),
            (Verdict::Unknown, _) if has_unknown_round(report) => {
                "records or responses are missing".to_owned()
            }
            (Verdict::Unknown, _) => "too few rates were measured".to_owned(),
            (Verdict::Pass, Some((point, _))) => point.describe(),
            (_, Some(_)) => "the side with the lock did not pass".to_owned(),
            (_, None) => "nothing was oversold without the lock either".to_owned(),
        };
        let answer = match outcome {
            Verdict::Pass => format!("It can: {short}."),
            _ => format!("This run cannot answer the question: {short}."),
        };
        let unknown = self.points.len() - self.known().count();
        if unknown > 0 {
            short += &format!("; {} unknown", plural(unknown, "rate"));
        }
        Finding { answer, short }
    }

    /// Summarizes the result of an experiment that did not fail.
    pub(super) fn describe_outcome(&self, report: &ExperimentReport) -> String {
        let short = self.finding(report).short;
        match (report.verdict, self.first_damage()) {
            (Verdict::Pass, Some((point, venue_estimate))) => self.describe_damage(point, venue_estimate),
            (Verdict::Untested, None) => {
                "At the measured rates, the shop oversold nothing, with the lock or without it.".to_owned()
            }
            _ => format!("This run cannot say how little traffic a race needs: {short}."),
        }
    }

    /// Returns the reasons that follow [`Self::describe_outcome`] in the summary.
    pub(super) fn explain_outcome(&self, report: &ExperimentReport, caveats: &Caveats) -> Vec<String> {
        match (report.verdict, self.first_damage()) {
            (Verdict::Pass, Some((point, _))) => self.explain_formula(point, caveats.is_debug_build),
            (Verdict::Untested, None) => {
                vec![
                    "That does not make it safe without a lock: its races were too rare for this run."
                        .to_owned(),
                ]
            }
            (verdict, _) if verdict != Verdict::Unknown || has_unknown_round(report) => {
                super::gaps::reasons(&[report])
            }
            // With complete records, a rate is unknown only if its buyers were late or slow.
            _ if caveats.disruption().is_none() => vec![caveats.overload_advice()],
            _ => Vec::new(),
        }
    }

    /// Names the rates that were skipped or have no result, for the list of untested cases.
    pub(super) fn gap(&self) -> Option<String> {
        let unknown = self.points.iter().filter(|point| !point.is_known()).map(|point| point.rate);
        let rates: Vec<_> =
            self.not_run.iter().copied().chain(unknown).map(|rate| rate.to_string()).collect();
        (!rates.is_empty()).then(|| format!("a rate of {} per second", rates.join(" or ")))
    }

    fn describe_damage(&self, point: &Point, venue_estimate: Estimate) -> String {
        let [from, to] = venue_estimate.between.map(amount);
        format!(
            "Without a lock, the shop sold too many tickets at {} per second. If that rate lasts, a venue \
             with {} would sell about {} too many. This is an estimate, between {from} and {to}. With the \
             lock and check, it oversold nothing.",
            plural(point.rate, "buyer"),
            plural(with_separators(self.hall_seats.into()), "seat"),
            amount(venue_estimate.mean)
        )
    }

    /// Explains the oversell formula using `point`, the lowest rate with damage.
    fn explain_formula(&self, point: &Point, is_debug_shop: bool) -> Vec<String> {
        let race_window = match point.none.race_ms {
            None => String::new(),
            Some(_) if point.is_saturated() => {
                "At this rate most sales overlap, so that time is unknown, and the estimate is rough. "
                    .to_owned()
            }
            Some(ms) => {
                let build = if is_debug_shop { " in this slow debug build" } else { "" };
                format!("That time was about {:.4} s{build}. ", ms / 1000.0)
            }
        };
        let mut lines = vec![
            "If two sales overlap without a lock, one overwrites the other's count. So:".to_owned(),
            format!("  {FORMULA}"),
            race_window + FORMULA_LIMITS,
        ];
        if self.known().any(|lower| lower.rate < point.rate) {
            lines.push("A lower rate is not safe: its races were only too rare for this run.".to_owned());
        }
        lines
    }
}

fn has_unknown_round(report: &ExperimentReport) -> bool {
    report.rounds().any(|round| round.verdict == Verdict::Unknown)
}

impl Point {
    fn describe(&self) -> String {
        let too_many = self.none.too_many_per_1000.map_or(0.0, |estimate| estimate.mean);
        format!(
            "at {} per second, the shop would oversell {} tickets per 1,000 seats without the lock, and none \
             with it",
            plural(self.rate, "buyer"),
            amount(too_many)
        )
    }
}

/// Formats an expected number of tickets. A small one is never rounded to 0, which would read as "safe".
pub(crate) fn amount(tickets: f64) -> String {
    match tickets {
        0.0 => "0".to_owned(),
        // One decimal would give "0.0", so use as many as the first significant digit needs.
        ..0.05 => format!("{tickets:.*}", -tickets.log10().floor() as usize),
        ..10.0 => format!("{tickets:.1}"),
        _ => with_separators(tickets.round() as u64),
    }
}

/// Formats 2000 as `2,000`.
fn with_separators(number: u64) -> String {
    indicatif::HumanCount(number).to_string()
}

#[cfg(test)]
mod tests {
    use buyers::RoundReport;
    use buyers::judge::Side;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use ticketing_types::Strategy;

    use super::*;
    use crate::compare::judge_experiment;
    use crate::experiment::Experiment;
    use crate::explain::caveats::test_support::{self, explanation_of};
    use crate::measurements::traffic::{Measured, Stock};
    use crate::report::wrap::WIDTH;

    /// Returns the result for 100 events with 20 seats, of which `oversold` sold one extra ticket.
    fn measured(oversold: u32, purchase_ms: f64) -> Measured {
        let events: Vec<_> = (0..100).map(|n| Stock { taken: 20, too_many: (n < oversold).into() }).collect();
        Measured { race_ms: Some(1.6), ..Measured::of(&events, oversold, purchase_ms, 2000) }
    }

    /// Wraps a curve in a report whose side with the lock has one round with this verdict.
    fn report(verdict: Verdict, curve: &Curve) -> ExperimentReport {
        let side = |(strategy, verdict): (Strategy, _)| {
            let round = test_support::round(&mut StdRng::seed_from_u64(1), 25, 20, &[]);
            Side::of_round(RoundReport { strategy, ..test_support::with_verdict(round, verdict) })
        };
        let has_damage = curve.points.iter().any(|point| point.none.oversold_events > Some(0));
        let without_lock = if has_damage { Verdict::Damage } else { Verdict::Untested };
        let sides = [(Strategy::None, without_lock), (Strategy::Raft, verdict)].map(side);
        judge_experiment(
            Experiment::Traffic,
            &testkit::parse_flags(["compare"]),
            sides.into(),
            Some(curve.clone()),
        )
    }

    #[test]
    fn the_explanation_gives_the_estimate_and_formula_and_calls_no_rate_safe() {
        // (buyers per second, oversold events without the lock)
        let points = [(1, 0), (3, 9), (10, 30), (30, 60), (100, 90), (1000, 100)];
        let points = points.map(|(rate, oversold_events)| Point {
            rate,
            events: 100,
            none: measured(oversold_events, 7.0),
            raft: measured(0, 9.0),
        });
        let curve =
            Curve { load: 100, seats: 20, hall_seats: 2000, points: points.into(), not_run: Vec::new() };

        let explanation = explanation_of(&[report(Verdict::Pass, &curve)]);
        let estimate = "at 3 buyers per second. If that rate lasts, a venue with 2,000 seats would sell \
            about 9.0 too many. This is an estimate, between 4.1 and 17.";
        assert!(explanation.happened.contains(estimate), "{}", explanation.happened);
        let why = explanation.why.join(" ");
        for phrase in [
            FORMULA,
            "0.0016 s",
            "overwrites the stock",
            "only at the last seats",
            "A lower rate is not safe",
        ] {
            assert!(why.contains(phrase), "{phrase}: {why}");
        }

        // At 1000 buyers per second, the gap between arrivals is shorter than the race window of 1.6 ms.
        let saturated = Curve { points: curve.points[5..].into(), ..curve.clone() };
        let saturated = explanation_of(&[report(Verdict::Pass, &saturated)]);
        assert!(saturated.why.join(" ").contains("that time is unknown"), "{saturated:?}");
        assert!(saturated.next().is_none(), "{saturated:?}");
        assert!(explanation.next().is_some());

        // A rate without damage still has a confidence interval, and small amounts are not rounded to 0.
        assert_eq!(curve.points[0].cells()[..4], ["1", "0", "0–1.8", "0"]);
        assert_eq!([0.0, 0.0016, 0.04, 0.06, 1234.5].map(amount), ["0", "0.002", "0.04", "0.1", "1,235"]);
    }

    #[test]
    fn the_lock_passes_only_with_damage_on_the_other_side_and_most_rates_measured() {
        let mut seen_outcomes = Vec::new();
        for seed in 0..400 {
            let mut rng = StdRng::seed_from_u64(seed);
            // The first `missed` of the six rates are unknown.
            let missed = rng.random_range(0..=6);
            let has_damage = rng.random_bool(0.7);
            // Three of five verdicts are a pass.
            let verdicts = [Verdict::Fail, Verdict::Unknown, Verdict::Pass];
            let verdict = verdicts[rng.random_range(0..5).min(2)];
            let points = (0..6).map(|index| {
                // Damage at an unknown rate proves nothing about the lock.
                let oversold = if has_damage || index < missed { rng.random_range(1..=100) } else { 0 };
                let mut sides = [measured(oversold, 1234.56), measured(0, 1300.0)];
                if index < missed {
                    sides[rng.random_range(0..2)] = Measured::unknown("it could not keep up".to_owned());
                }
                let [none, raft] = sides;
                // High rates and long latencies make the table as wide as possible.
                Point { rate: 1000 - 6 + index, events: 100, none, raft }
            });
            let curve = Curve {
                load: 1000,
                seats: 20,
                hall_seats: 2000,
                points: points.collect(),
                not_run: Vec::new(),
            };
            let report = report(verdict, &curve);

            let expected = match verdict {
                Verdict::Fail => Verdict::Fail,
                _ if verdict == Verdict::Unknown || missed >= 3 => Verdict::Unknown,
                _ if has_damage => Verdict::Pass,
                _ => Verdict::Untested,
            };
            assert_eq!(report.verdict, expected, "seed {seed}");

            let explanation = explanation_of(&[report]);
            assert_eq!(
                explanation.happened.contains("would sell about"),
                expected == Verdict::Pass,
                "{explanation:?}"
            );
            assert_eq!(
                explanation.happened.contains("violated an invariant"),
                expected == Verdict::Fail,
                "{explanation:?}"
            );
            assert_eq!(curve.reasons().len(), missed as usize);
            assert_eq!(curve.text().matches("could not keep up").count(), usize::from(missed > 0));
            assert_eq!(curve.gap().is_some(), missed > 0);
            assert!(curve.text().lines().all(|line| line.chars().count() <= WIDTH), "{}", curve.text());
            seen_outcomes.push(expected);
        }
        for outcome in [Verdict::Fail, Verdict::Unknown, Verdict::Pass, Verdict::Untested] {
            assert!(seen_outcomes.contains(&outcome), "no seed gave {outcome:?}");
        }
    }
}
