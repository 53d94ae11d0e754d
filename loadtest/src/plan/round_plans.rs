//! Turns an experiment and the flags of `loadtest compare` into round plans.
//!
//! An experiment has a base plan, and *sides* (variants) that differ in one setting. By default, each
//! service's race runs with `none`, the lock alone (`raft-unfenced`), the lock with its write check (`raft`),
//! and the database alone (`atomic` or `unique`). The *charge strategy* controls both checkout's and
//! billing's locks: `double-click` sends its duplicates to checkout, and `delivered-twice` to billing.
//!
//! `leader-fails` is not a comparison: its sides are two separate tests, each with its own election.

use buyers::{Plan, RunId, StormPlan, failover};
use service_core::fault_syntax::{Effect, FaultSpec};
use ticketing_types::plural;
use ticketing_types::{Card, ChargeStrategy, PaymentKey, Strategy};

use crate::cli::CompareArgs;
use crate::experiment::{Experiment, KEYS_WITH_UNIQUE, Method, Subject};
use crate::measurements::traffic;

/// Maximum buyers in a double-charge experiment. Each of them gets a seat, and can be charged twice.
const PAYING_BUYERS_MAX: u32 = 50;

/// Returns the number of rounds per side.
pub(crate) fn rounds(experiment: Experiment, args: &CompareArgs) -> u32 {
    match experiment.method() {
        Method::Burst => args.rounds,
        Method::Pause | Method::Partition => 1,
        Method::Arrivals => args.rates.len() as u32,
    }
}

/// Returns a short label for the experiment, such as "50 buyers click twice".
pub(crate) fn scenario(experiment: Experiment, args: &CompareArgs) -> String {
    let plan = base_plan(experiment, args);
    let buyers = plural(plan.buyers, "buyer");
    let verb_ending = if plan.buyers == 1 { "s" } else { "" };
    match experiment {
        Experiment::LastTickets => {
            format!("{buyers} want{verb_ending} {}", plural(plan.events * plan.capacity, "seat"))
        }
        Experiment::DoubleClick => format!("{buyers} click{verb_ending} twice"),
        Experiment::DeliveredTwice => {
            format!("{} sent twice, {} keys", plural(plan.buyers, "payment"), plan.payment_key())
        }
        Experiment::LostReply if plan.buyers == 1 => "1 reply lost".to_owned(),
        Experiment::LostReply => format!("{} replies lost", plan.buyers),
        Experiment::PausedHolder => "a lock holder is paused".to_owned(),
        Experiment::LeaderFails => "the lock's leader fails".to_owned(),
        Experiment::Traffic => "buyers arrive at random".to_owned(),
    }
}

/// Returns each side's name (its value of the varied setting) and plan.
pub(crate) fn sides(experiment: Experiment, args: &CompareArgs) -> Vec<(&'static str, Plan)> {
    let plan = base_plan(experiment, args);
    let with_strategy = |&strategy: &Strategy| (strategy.name(), Plan { strategy, ..plan.clone() });
    let adds_unique = args.charge_strategy.is_none() && !args.given.strategies;
    match experiment.subject() {
        Subject::SeatStrategy if experiment.compares_strategies() => {
            args.strategies.iter().map(with_strategy).collect()
        }
        Subject::SeatStrategy => [Strategy::None, Strategy::Raft].iter().map(with_strategy).collect(),
        Subject::Failover => {
            let held_lock = Plan {
                strategy: Strategy::RaftUnfenced,
                // Other locks would push the holder's grant out of the visible part of the Raft log.
                charge_strategy: Some(ChargeStrategy::Unique),
                buyers: 2,
                capacity: 1,
                ..plan.clone()
            };
            // Programs that read the JSON expect the sale first.
            vec![with_strategy(&Strategy::Raft), (held_lock.strategy.name(), held_lock)]
        }
        Subject::WriteCheck => [Strategy::RaftUnfenced, Strategy::Raft].iter().map(with_strategy).collect(),
        Subject::CheckoutLock | Subject::BillingLock => {
            let mut charge_strategies = match plan.charge_strategy() {
                ChargeStrategy::None => vec![ChargeStrategy::None],
                ChargeStrategy::Raft => {
                    vec![ChargeStrategy::None, ChargeStrategy::RaftUnfenced, ChargeStrategy::Raft]
                }
                other => vec![ChargeStrategy::None, other],
            };
            if adds_unique {
                charge_strategies.push(ChargeStrategy::Unique);
            }
            let side = |strategy: ChargeStrategy| {
                (strategy.name(), Plan { charge_strategy: Some(strategy), ..plan.clone() })
            };
            charge_strategies.into_iter().map(side).collect()
        }
        Subject::GatewayKey => {
            let keys = [PaymentKey::Fresh, PaymentKey::Stable];
            let with_key = |key| Plan { payment_key: Some(key), ..plan.clone() };
            let mut sides = Vec::from(keys.map(|key| (key.name(), with_key(key))));
            if adds_unique {
                let plans =
                    keys.map(|key| Plan { charge_strategy: Some(ChargeStrategy::Unique), ..with_key(key) });
                sides.extend(KEYS_WITH_UNIQUE.into_iter().zip(plans));
            }
            sides
        }
    }
}

/// Whether the user chose the strategies of the service that this experiment tests.
pub(crate) fn has_chosen_sides(experiment: Experiment, args: &CompareArgs) -> bool {
    (experiment.compares_strategies() && args.given.strategies)
        || (!experiment.is_about_seats() && args.charge_strategy.is_some())
}

/// Describes the settings that all sides share. For `leader-fails`, these are the settings of its sale.
pub(crate) fn shared_settings(experiment: Experiment, args: &CompareArgs) -> String {
    let plan = base_plan(experiment, args);
    let inventory = format!("inventory's strategy {}", plan.strategy);
    let charges = format!("charge strategy {}", plan.charge_strategy());
    let keys = format!("{} payment keys", plan.payment_key());
    let settings = match experiment.subject() {
        Subject::SeatStrategy | Subject::WriteCheck | Subject::Failover => [charges, keys],
        Subject::CheckoutLock | Subject::BillingLock => [inventory, keys],
        Subject::GatewayKey => [inventory, charges],
    };

    let seats = plural(plan.events * plan.capacity, "seat");
    let each = if experiment.method() == Method::Arrivals { " for each event" } else { "" };
    format!("{}, {seats}{each}, {}", plural(plan.buyers, "buyer"), settings.join(", "))
}

/// Describes the number and size of the rounds in a few sentences. `target` is the shop's name.
pub(crate) fn describe_settings(args: &CompareArgs, target: &str) -> String {
    // `traffic` runs once per arrival rate, and is described separately.
    let except_traffic = args.experiments.iter().filter(|experiment| **experiment != Experiment::Traffic);
    let rounds = except_traffic.map(|&experiment| self::rounds(experiment, args)).max().unwrap_or(1);

    let mut text = describe_rounds(args, rounds);
    text += &format!(", seed {}, {target}", args.seed);
    if args.experiments.contains(&Experiment::LastTickets) {
        let events =
            if args.events > 1 { format!("each of {} events", args.events) } else { "one event".to_owned() };
        text += &format!(
            ". The last tickets: {} for {} of {events}",
            plural(args.buyers, "buyer"),
            plural(args.capacity, "seat")
        );
    }
    if args.widen_ms > 0 {
        text += &format!(", {} ms of delay between read and write", args.widen_ms);
    }
    if let Some(key) = args.payment_key {
        text += &format!(", payment keys: {key}");
    }

    text + if rounds > 1 { ". Counts are lowest–highest, times and speeds are medians." } else { "." }
}

/// Says that each side ran `rounds` rounds, and names the experiments that are exceptions.
fn describe_rounds(args: &CompareArgs, rounds: u32) -> String {
    let mut text = format!("{} of each side", plural(rounds, "round"));
    let mut single_round_notes = Vec::new();
    if args.experiments.contains(&Experiment::PausedHolder) {
        single_round_notes.push("1 of the paused holder");
    }
    if args.experiments.contains(&Experiment::LeaderFails) {
        single_round_notes.push("1 of the failing leader");
    }
    if rounds > 1 && !single_round_notes.is_empty() {
        text += &format!(" ({})", single_round_notes.join(", "));
    }
    if args.experiments.contains(&Experiment::Traffic) {
        text +=
            if args.experiments.len() == 1 { " at each rate" } else { ", and 1 at each rate of the traffic" };
    }
    text
}

/// Returns the plan that the sides start from.
fn base_plan(experiment: Experiment, args: &CompareArgs) -> Plan {
    let fault = |point: &str, effect| FaultSpec { point: point.to_owned(), effect, percent: 100 };
    let buyers = args.buyers.min(PAYING_BUYERS_MAX);
    let plan = Plan {
        // Always set explicitly, because the shop would otherwise derive it from inventory's strategy.
        charge_strategy: Some(args.charge_strategy()),
        payment_key: args.payment_key,
        buyers,
        storm: None,
        ..Plan::new(RunId::fresh(), Strategy::Raft)
    };
    let mut plan = match experiment {
        Experiment::LastTickets => Plan {
            // `--quick` skips checkout's and billing's locks, which account for half the run time and have
            // their own experiments.
            charge_strategy: if args.quick {
                args.charge_strategy.or(Some(ChargeStrategy::Unique))
            } else {
                plan.charge_strategy
            },
            events: args.events,
            capacity: args.capacity,
            buyers: args.buyers,
            storm: (!args.no_storm && !args.quick).then(StormPlan::default),
            fault: args.widening_fault(),
            ..plan
        },
        Experiment::DoubleClick => Plan { clicks: 2, ..plan },
        Experiment::DeliveredTwice => Plan {
            // With a stable key, the payment gateway would deduplicate the charge on every side.
            payment_key: args.payment_key.or(Some(PaymentKey::Fresh)),
            fault: Some(fault("checkout.payment-request", Effect::Duplicate)),
            ..plan
        },
        Experiment::LostReply => Plan { card: Card::CardLostReply, ..plan },
        Experiment::PausedHolder => Plan { buyers: 2, capacity: 1, ..plan },
        Experiment::LeaderFails => Plan { buyers: failover::BUYERS, capacity: failover::SEATS, ..plan },
        Experiment::Traffic => Plan {
            // Without checkout's and billing's locks, a slow shop can serve more events in the same time.
            charge_strategy: args.charge_strategy.or(Some(ChargeStrategy::Unique)),
            buyers: traffic::BUYERS,
            capacity: traffic::SEATS,
            fault: args.widening_fault(),
            ..plan
        },
    };

    if !experiment.is_about_seats() {
        // Each duplicate purchase needs its own seat, or it is rejected before payment.
        plan.capacity = plan.clicks.max(2) * plan.buyers;
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sides_of_an_experiment_differ_in_one_setting() {
        let args = testkit::parse_flags::<CompareArgs>(["compare"]);
        assert_eq!(args.experiments.len(), 6);

        let comparisons =
            args.experiments.iter().filter(|experiment| **experiment != Experiment::LeaderFails);
        for &experiment in comparisons.chain([&Experiment::Traffic]) {
            let sides = sides(experiment, &args);
            assert!(sides.len() >= 2, "{experiment:?}");
            let groups = sides.chunks(if experiment.tests_payment_key() { 2 } else { sides.len() });
            for (first, (name, plan)) in
                groups.flat_map(|group| group[1..].iter().map(|side| (&group[0].1, side)))
            {
                let differs = [
                    plan.strategy != first.strategy,
                    plan.charge_strategy() != first.charge_strategy(),
                    plan.payment_key() != first.payment_key(),
                ];
                let differences = differs.into_iter().filter(|&differs| differs).count();
                assert_eq!(differences, 1, "{experiment:?}, {name}");
            }
        }
    }

    #[test]
    fn an_experiment_uses_the_size_flags_that_its_row_claims() {
        let flags = "compare --experiments all,traffic --buyers 7 --events 3 --capacity 9 --widen-ms 5";
        let args = testkit::parse_flags::<CompareArgs>(flags.split(' '));
        for &experiment in &args.experiments {
            let plan = base_plan(experiment, &args);
            let varies_seat_strategy = experiment.subject() == Subject::SeatStrategy;
            assert_eq!(plan.buyers == 7, experiment.method() == Method::Burst, "{experiment:?}: --buyers");
            assert_eq!(plan.events == 3, experiment.compares_strategies(), "{experiment:?}: --events");
            assert_eq!(plan.capacity == 9, experiment.compares_strategies(), "{experiment:?}: --capacity");
            assert_eq!(
                plan.fault == args.widening_fault(),
                varies_seat_strategy,
                "{experiment:?}: --widen-ms"
            );
        }
    }

    #[test]
    fn the_database_alone_runs_last_unless_the_user_chooses_the_sides() {
        const LOCKS: &str = "none,raft-unfenced,raft";
        const DEFAULT_CHARGES: &str = "none,raft-unfenced,raft,unique";
        // (flags, the sides of `last-tickets`, those of each race about money)
        for (flags, seat_sides, charge_sides) in [
            ("", "none,process,raft-unfenced,raft,atomic,optimistic", DEFAULT_CHARGES),
            ("--quick", "none,raft-unfenced,raft,atomic", DEFAULT_CHARGES),
            ("--quick --strategies none,raft", "none,raft", LOCKS),
            ("--quick --charge-strategy raft", "none,raft-unfenced,raft,atomic", LOCKS),
            ("--strategies atomic --charge-strategy unique", "atomic", "none,unique"),
        ] {
            let words = ["compare", "--experiments", "all"].into_iter().chain(flags.split_whitespace());
            let args = testkit::parse_flags::<CompareArgs>(words);
            let settings = |experiment| {
                sides(experiment, &args).into_iter().map(|(setting, _)| setting).collect::<Vec<_>>().join(",")
            };
            assert_eq!(settings(Experiment::LastTickets), seat_sides, "{flags}");
            assert_eq!(settings(Experiment::DoubleClick), charge_sides, "{flags}");
            assert_eq!(settings(Experiment::DeliveredTwice), charge_sides, "{flags}");
        }
    }

    #[test]
    fn each_lock_is_also_compared_without_its_check() {
        let args = testkit::parse_flags::<CompareArgs>(["compare"]);
        for experiment in [Experiment::LastTickets, Experiment::DoubleClick, Experiment::DeliveredTwice] {
            let settings: Vec<_> = sides(experiment, &args).into_iter().map(|(setting, _)| setting).collect();
            for expected in ["none", "raft-unfenced", "raft"] {
                assert!(settings.contains(&expected), "{expected} is not in {settings:?}");
            }
        }
    }
}
