//! The five experiments of `loadtest compare`.
//!
//! An experiment has one plan, and *sides* that differ from it in one setting. A lock has three sides, so that each step adds
//! one thing: `none`, the lock alone (`raft-unfenced`), and the lock with the check of its write (`raft`). The charge strategy
//! switches the locks of checkout and billing together, but each experiment sends its duplicates to only one of the two.

use buyers::judge::Race;
use buyers::{Plan, RunId, StormPlan};
use clap::ValueEnum as _;
use serde::Serialize;
use ticketing_types::billing::Card;
use ticketing_types::plural;
use ticketing_types::{ChargeStrategy, Effect, FaultSpec, PaymentKey, Strategy};

use crate::cli::CompareArgs;

/// Most buyers of an experiment about money. Each of them gets a seat, and can be charged twice.
const PAYING_BUYERS_MAX: u32 = 50;

/// An experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Experiment {
    /// More buyers than seats
    LastTickets,
    /// Each buyer sends the same purchase twice at the same moment
    DoubleClick,
    /// Checkout sends each payment request to both billing instances
    DeliveredTwice,
    /// The card processor charges each card, and its reply is lost
    LostReply,
    /// A holder of inventory's lock is paused until another buyer has its lock and its seat
    PausedHolder,
}

impl Experiment {
    /// Returns the name for people.
    pub fn title(self) -> &'static str {
        match self {
            Self::LastTickets => "The last tickets",
            Self::DoubleClick => "A double click",
            Self::DeliveredTwice => "A payment request that is delivered twice",
            Self::LostReply => "A lost reply",
            Self::PausedHolder => "A paused lock holder",
        }
    }

    /// Returns what differs between the sides.
    pub fn differs(self) -> &'static str {
        match self {
            Self::LastTickets => "inventory's strategy",
            Self::DoubleClick => "checkout's lock",
            Self::DeliveredTwice => "billing's lock",
            Self::LostReply => "the payment key",
            Self::PausedHolder => "the check of inventory's write",
        }
    }

    /// Returns the name in `--experiments`.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the service whose protection is tested.
    pub(crate) fn service(self) -> &'static str {
        match self {
            Self::LastTickets | Self::PausedHolder => "inventory",
            Self::DoubleClick => "checkout",
            Self::DeliveredTwice | Self::LostReply => "billing",
        }
    }

    /// Whether the damage is oversold seats, and not double charges.
    pub(crate) fn is_about_seats(self) -> bool {
        self.service() == "inventory"
    }

    /// Returns the setting of the side that is expected to do damage.
    pub(crate) fn unprotected(self) -> &'static str {
        match self {
            Self::LastTickets | Self::DoubleClick | Self::DeliveredTwice => Strategy::None.name(),
            Self::LostReply => PaymentKey::Fresh.name(),
            Self::PausedHolder => Strategy::RaftUnfenced.name(),
        }
    }

    /// Returns what competes in a burst.
    pub(crate) fn race(self) -> Race {
        match self {
            Self::LastTickets | Self::PausedHolder => Race::Buyers,
            Self::DoubleClick => Race::Clicks,
            Self::DeliveredTwice | Self::LostReply => Race::Repeats,
        }
    }

    /// Returns the rounds of each side. The paused holder needs no luck.
    pub(crate) fn rounds(self, args: &CompareArgs) -> u32 {
        if self == Self::PausedHolder { 1 } else { args.rounds }
    }

    /// Says in a few words what happens.
    pub(crate) fn scenario(self, args: &CompareArgs) -> String {
        let plan = self.plan(args);
        let (buyers, s) = (plural(plan.buyers, "buyer"), if plan.buyers == 1 { "s" } else { "" });
        match self {
            Self::LastTickets => format!("{buyers} want{s} {}", plural(plan.events * plan.capacity, "seat")),
            Self::DoubleClick => format!("{buyers} click{s} twice"),
            Self::DeliveredTwice => {
                format!("{} sent twice, {} keys", plural(plan.buyers, "payment"), plan.payment_key())
            }
            Self::LostReply if plan.buyers == 1 => "1 reply lost".to_owned(),
            Self::LostReply => format!("{} replies lost", plan.buyers),
            Self::PausedHolder => "a lock holder is paused".to_owned(),
        }
    }

    /// Returns the value of the setting that differs, and the plan, of each side.
    pub(crate) fn sides(self, args: &CompareArgs) -> Vec<(&'static str, Plan)> {
        let plan = self.plan(args);
        let with_strategy = |&strategy: &Strategy| (strategy.name(), Plan { strategy, ..plan.clone() });
        match self {
            Self::LastTickets => args.strategies.iter().map(with_strategy).collect(),
            Self::PausedHolder => {
                [Strategy::RaftUnfenced, Strategy::Raft].iter().map(with_strategy).collect()
            }
            Self::DoubleClick | Self::DeliveredTwice => {
                let locks = match plan.charge_strategy() {
                    ChargeStrategy::None => vec![ChargeStrategy::None],
                    ChargeStrategy::Raft => {
                        vec![ChargeStrategy::None, ChargeStrategy::RaftUnfenced, ChargeStrategy::Raft]
                    }
                    other => vec![ChargeStrategy::None, other],
                };
                let side = |lock: ChargeStrategy| {
                    (lock.name(), Plan { charge_strategy: Some(lock), ..plan.clone() })
                };
                locks.into_iter().map(side).collect()
            }
            Self::LostReply => {
                let side = |key: PaymentKey| (key.name(), Plan { payment_key: Some(key), ..plan.clone() });
                vec![side(PaymentKey::Fresh), side(PaymentKey::Stable)]
            }
        }
    }

    /// Describes the settings that all sides share.
    pub(crate) fn same(self, args: &CompareArgs) -> String {
        let plan = self.plan(args);
        let seats = format!("inventory's strategy {}", plan.strategy);
        let money = format!("charge strategy {}", plan.charge_strategy());
        let keys = format!("{} payment keys", plan.payment_key());
        let settings = match self {
            Self::LastTickets | Self::PausedHolder => [money, keys],
            Self::DoubleClick | Self::DeliveredTwice => [seats, keys],
            Self::LostReply => [seats, money],
        };
        let seats = plural(plan.events * plan.capacity, "seat");
        format!("{}, {seats}, {}", plural(plan.buyers, "buyer"), settings.join(", "))
    }

    fn plan(self, args: &CompareArgs) -> Plan {
        let fault = |point: &str, effect| FaultSpec { point: point.to_owned(), effect, percent: 100 };
        let buyers = args.buyers.min(PAYING_BUYERS_MAX);
        let plan = Plan {
            // Always named, because a shop would otherwise derive it from inventory's strategy.
            charge_strategy: Some(args.charge_strategy()),
            payment_key: args.payment_key,
            buyers,
            // A second purchase needs a second seat, or it is refused before it pays.
            capacity: 2 * buyers,
            storm: None,
            ..Plan::new(RunId::fresh(), Strategy::Raft)
        };
        match self {
            Self::LastTickets => Plan {
                // The locks of the money take half of the time, and have their own experiments.
                charge_strategy: if args.quick {
                    args.charge_strategy.or(Some(ChargeStrategy::Unique))
                } else {
                    plan.charge_strategy
                },
                events: args.events,
                capacity: args.capacity,
                buyers: args.buyers,
                storm: (!args.no_storm && !args.quick).then(StormPlan::default),
                fault: args.widening(),
                ..plan
            },
            Self::DoubleClick => Plan { clicks: 2, ..plan },
            Self::DeliveredTwice => Plan {
                // With a stable key, the card processor would stop the duplicate on both sides.
                payment_key: args.payment_key.or(Some(PaymentKey::Fresh)),
                fault: Some(fault("checkout.payment-request", Effect::Duplicate)),
                ..plan
            },
            Self::LostReply => Plan { card: Card::CardLostReply, ..plan },
            Self::PausedHolder => Plan { buyers: 2, capacity: 1, ..plan },
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_sides_of_an_experiment_differ_in_one_setting() {
        let args = CompareArgs::parse_from(["compare"]);
        assert_eq!(args.experiments.len(), 5);
        for experiment in &args.experiments {
            let sides = experiment.sides(&args);
            assert!(sides.len() >= 2);
            let first = &sides[0].1;
            for (name, plan) in &sides[1..] {
                let differs = [
                    plan.strategy != first.strategy,
                    plan.charge_strategy() != first.charge_strategy(),
                    plan.payment_key() != first.payment_key(),
                ];
                assert_eq!(differs.map(u8::from).iter().sum::<u8>(), 1, "{experiment:?}, {name}");
            }
        }
    }

    #[test]
    fn each_lock_is_also_compared_without_its_check() {
        let args = CompareArgs::parse_from(["compare"]);
        for experiment in [Experiment::LastTickets, Experiment::DoubleClick, Experiment::DeliveredTwice] {
            let settings: Vec<_> = experiment.sides(&args).into_iter().map(|(setting, _)| setting).collect();
            assert!(["none", "raft-unfenced", "raft"].iter().all(|it| settings.contains(it)), "{settings:?}");
        }
    }
}
