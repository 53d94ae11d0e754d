//! Explains the table of `loadtest sale --strategies`. It claims a difference only if the rounds show one.

use buyers::{SideReport, Verdict};
use service_kit::machine::Machine;
use ticketing_types::plural;

use super::caveats::{Caveats, list};
use super::explanation::{Explanation, truncate_reason};
use crate::measurements::cell::range;
use crate::measurements::conditions::Conditions;
use crate::measurements::costs::{Cost, Costs, RoundCost};
use crate::measurements::stats::time;
use crate::plan::sale::Settings;

pub(crate) fn describe_settings(
    settings: &Settings,
    Conditions { shop, profiles, .. }: &Conditions,
) -> String {
    let charge_strategy = settings.plan.charge_strategy();
    format!(
        "It ran on {shop}, with the charge strategy {charge_strategy}. {profiles} {}.",
        Machine::describe()
    )
}

pub(crate) fn caveats(sides: &[&SideReport], conditions: &Conditions) -> Caveats {
    let untested = sides.iter().filter(|side| !side.verdict.is_tested());
    let untested = untested.map(|side| format!("the strategy {}", side.name)).collect();
    let mut caveats = Caveats { untested, ..Caveats::new(conditions) };
    sides.iter().flat_map(|side| &side.rounds).for_each(|round| caveats.add_buyers_of(round));
    caveats
}

impl Costs {
    /// Returns the table's caption, and the sentences below it.
    pub(crate) fn explanation(
        &self,
        settings: &Settings,
        Conditions { short_name: shop, was_stopped, .. }: &Conditions,
        sides: &[&SideReport],
        caveats: &Caveats,
    ) -> Explanation {
        let Settings { plan, load, schedule, rounds, .. } = settings;
        let buyers = match schedule.rate {
            Some(rate) => format!("{} a second", plural(rate, "buyer")),
            None => plural(load.users_max, "user"),
        };
        let want = if schedule.rate.map_or(load.users_max, u64::from) == 1 { "wants" } else { "want" };
        let seats = plural(plan.events * plan.capacity, "seat");
        let events = if plan.events > 1 { format!(" in {} events", plan.events) } else { String::new() };
        let rounds = if *was_stopped { String::new() } else { format!(" {}.", plural(rounds, "round")) };
        let caption = format!("{buyers} {want} {} of {seats}{events}, on {shop}.{rounds}", load.carts);

        let mut why = Vec::new();
        if caveats.lateness.is_none() && !was_stopped {
            why.extend(self.compare_medians());
        }
        let all_rounds = self.strategies.iter().flat_map(Cost::whole_rounds);
        if all_rounds.clone().next().is_some() {
            why.push(format!(
                "The times are medians over the rounds, for the {} who came before demand passed the seats.",
                plural(range(all_rounds.map(|round| round.timed_buyers as i64)), "buyer")
            ));
        }
        if caveats.is_debug_build {
            why.push("The shop is a debug build, so its times mean little. Build with --release.".to_owned());
        }
        for (side, cost) in sides.iter().zip(&self.strategies) {
            why.extend(cost.describe_other_damage());
            if !matches!(side.verdict, Verdict::Pass | Verdict::Damage) {
                why.push(format!(
                    "{} ({}): {}.",
                    side.verdict.name(),
                    side.name,
                    truncate_reason(&side.reason)
                ));
            }
        }
        let mut rounds = sides.iter().flat_map(|side| &side.rounds).peekable();
        if !was_stopped
            && rounds.peek().is_some()
            && rounds.all(|round| !round.protections.has_raced && round.unserved == 0)
        {
            let load = if load.rate.is_some() { "--rate" } else { "--users" };
            why.push(format!("To test the last seat, raise {load} or --run-time, or lower --capacity."));
        }
        Explanation::new(caption, caveats, why, None)
    }

    /// Compares each strategy with the first one that passed, or else with the first one.
    fn compare_medians(&self) -> Option<String> {
        // A shop that turns buyers away looks faster than it is.
        let timed = self.strategies.iter().filter_map(|cost| Some((cost, cost.ticket_ms?.p50)));
        let (mut served, overloaded): (Vec<_>, Vec<_>) = timed.partition(|(cost, _)| cost.unserved == 0);
        let names = |costs: &[(&Cost, f64)]| {
            list(&costs.iter().map(|(cost, _)| cost.strategy.to_string()).collect::<Vec<_>>())
        };

        let mut sentences = Vec::new();
        if served.len() > 1 {
            let first_pass = served.iter().position(|(cost, _)| cost.verdict == Verdict::Pass);
            let (base, base_ms) = served.remove(first_pass.unwrap_or(0));
            let differs = |(cost, _): &(&Cost, f64)| cost.clearly_differs_from(base, served.len());
            let (different, alike): (Vec<_>, Vec<_>) = served.iter().copied().partition(differs);
            for (cost, ms) in different {
                let (slow, fast) = if ms > base_ms { (cost, base) } else { (base, cost) };
                let added = time((ms - base_ms).abs());
                sentences.push(format!("{} adds {added} ms to {}'s median.", slow.strategy, fast.strategy));
            }
            let verb = if alike.len() == 1 { "does" } else { "do" };
            if base.rounds.len() == 1 {
                sentences.push("One round cannot show a difference: raise --rounds.".to_owned());
            } else if !alike.is_empty() {
                sentences.push(format!(
                    "{} {verb} not clearly differ from {} in {}.",
                    names(&alike),
                    base.strategy,
                    plural(base.rounds.len(), "round")
                ));
            }
        }
        if !overloaded.is_empty() {
            sentences.push(format!("Not compared, for lack of served buyers: {}.", names(&overloaded)));
        }
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }
}

impl Cost {
    /// Describes the damage that the table has no column for.
    fn describe_other_damage(&self) -> Option<String> {
        let amount = |count: fn(&RoundCost) -> i64, noun| {
            let counts = self.rounds.iter().map(count);
            counts.clone().any(|count| count > 0).then(|| plural(range(counts), noun))
        };
        let offered = amount(|round| round.sold_but_offered, "sold seat")
            .map(|it| format!("still counted {it} as free"));
        let charges =
            amount(|round| round.double_charged.unwrap_or(0), "extra charge").map(|it| format!("made {it}"));
        let damage: Vec<_> = offered.into_iter().chain(charges).collect();
        (!damage.is_empty()).then(|| format!("With {}, the shop {}.", self.strategy, list(&damage)))
    }
}

#[cfg(test)]
mod tests {
    use buyers::stats::Percentiles;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use ticketing_types::Strategy;

    use super::*;
    use crate::explain::caveats::test_support::empty_side;

    /// Returns a passing strategy whose rounds have these medians.
    fn cost(strategy: Strategy, medians_ms: impl Iterator<Item = f64>) -> Cost {
        let round = |ms| RoundCost {
            oversold: Some(0),
            double_charged: Some(0),
            sold_but_offered: 0,
            timed_buyers: 800,
            is_cut_short: false,
            ticket_ms: Some(Percentiles::of([ms])),
        };
        let side = SideReport { verdict: Verdict::Pass, ..empty_side(strategy, "") };
        Cost::new(&side, medians_ms.map(round).collect())
    }

    fn sentences(strategies: Vec<Cost>) -> String {
        Costs { strategies, command: String::new(), settings: String::new() }.compare_medians().unwrap()
    }

    /// Returns in how many of 2,000 generated tables a difference is claimed. The last strategy is `slower`
    /// times as slow as the others, and `noisier` times as noisy. Their noise is log-normal, with a standard
    /// deviation of 1 to 10 %. All share a drift, and equal ones sometimes stall.
    fn claims(sides: usize, rounds: usize, slower: f64, noisier: f64) -> usize {
        let has_claim = |&seed: &u64| {
            let rng = &mut StdRng::seed_from_u64(seed);
            let noise = rng.random_range(0.01..0.1);
            let drift: Vec<f64> = (0..rounds).map(|_| rng.random_range(1.0..1.05)).collect();
            let stall_chance = if slower == 1.0 && noisier == 1.0 { 0.05 } else { 0.0 };
            let costs = Strategy::ALL[..sides].iter().enumerate().map(|(index, &strategy)| {
                let (ms, noise) =
                    if index == sides - 1 { (5.0 * slower, noise * noisier) } else { (5.0, noise) };
                let medians = drift.iter().map(|drift| {
                    let stall = if rng.random_bool(stall_chance) { 3.0 } else { 1.0 };
                    let normal = (0..12).map(|_| rng.random::<f64>()).sum::<f64>() - 6.0;
                    ms * drift * stall * (noise * normal).exp()
                });
                cost(strategy, medians)
            });
            sentences(costs.collect()).contains(" adds ")
        };
        let claims = (0..2000).filter(has_claim).count();
        eprintln!("{sides} sides, {rounds} rounds, {slower} times slower, {noisier} times noisier: {claims}");
        claims
    }

    #[test]
    fn at_most_4_percent_of_the_tables_of_equal_strategies_claim_a_difference() {
        for (sides, rounds) in [(2, 1), (2, 2), (2, 3), (4, 3), (16, 3), (2, 4), (4, 10)] {
            for noisier in [1.0, 10.0] {
                assert!(claims(sides, rounds, 1.0, noisier) <= 80);
            }
        }
    }

    #[test]
    fn a_large_difference_is_found_and_more_rounds_find_a_smaller_one() {
        // (strategies, rounds, how much slower one is, in how many of 2,000 tables that must be found)
        for (sides, rounds, slower, claims_min) in
            [(4, 3, 5.0, 1990), (2, 3, 2.0, 1950), (2, 3, 1.4, 1500), (2, 7, 1.4, 1990), (2, 7, 1.1, 1200)]
        {
            assert!(claims(sides, rounds, slower, 1.0) >= claims_min);
        }
    }

    #[test]
    fn the_test_agrees_with_the_table_of_the_t_distribution() {
        // These values of t have the two-sided p-value 0.01, which 3 comparisons allow.
        for (rounds, critical) in [(2, 63.657), (3, 9.925), (4, 5.841), (5, 4.604), (6, 4.032), (31, 2.750)] {
            for (t, differs) in [(critical - 0.002, false), (critical + 0.002, true)] {
                // The differences 0, 1, 2, … have the standard error √((rounds + 1) / 12).
                let shift = t * (f64::from(rounds + 1) / 12.0).sqrt() - f64::from(rounds - 1) / 2.0;
                let drift = |round: i32| f64::from(round % 3 + 1);
                let a = cost(
                    Strategy::Raft,
                    (0..rounds).map(|round| drift(round) * (f64::from(round) + shift).exp()),
                );
                let b = cost(Strategy::Atomic, (0..rounds).map(drift));
                assert_eq!(a.clearly_differs_from(&b, 3), differs, "{rounds} rounds, t = {t}");
            }
        }
    }

    #[test]
    fn the_p99_of_fewer_than_100_buyers_is_called_the_maximum() {
        for (timed_buyers, name) in [(99, "max"), (100, "p99")] {
            let mut raft = cost(Strategy::Raft, [1.0, 2.0].into_iter());
            raft.rounds[1].timed_buyers = timed_buyers;
            let costs = Costs { strategies: vec![raft], command: String::new(), settings: String::new() };
            let text = costs.text(&crate::explain::conclusion::Conclusion::incomplete(None, ""));
            assert!(text.contains(&format!("{name} (range)")), "{text}");
        }
    }

    #[test]
    fn a_round_that_was_cut_short_is_not_timed() {
        let mut rounds = cost(Strategy::Raft, [5.0, 1.0].into_iter()).rounds;
        rounds[1].is_cut_short = true;
        assert_eq!(Cost::new(&empty_side(Strategy::Raft, ""), rounds).ticket_ms.unwrap().p50, 5.0);
    }

    #[test]
    fn a_strategy_that_turns_buyers_away_is_not_called_faster() {
        let overloaded = Cost { unserved: 1, ..cost(Strategy::Raft, [1.0, 1.01, 1.02].into_iter()) };
        let text = sentences(vec![cost(Strategy::Atomic, [5.0, 5.01, 5.02].into_iter()), overloaded]);
        assert!(!text.contains("adds") && text.ends_with(": raft."), "{text}");
    }
}
