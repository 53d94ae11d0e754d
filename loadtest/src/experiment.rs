//! The four experiments of `loadtest compare`.
//!
//! An experiment has one plan, and *sides* that differ from it in one setting. So a difference between their results has
//! one possible cause. The charge strategy switches the locks of checkout and billing together, but each experiment sends
//! its duplicates to only one of the two.

use buyers::{Plan, RunId, StormPlan};
use serde::Serialize;
use ticketing_types::billing::Card;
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
}

impl Experiment {
    /// Returns the name for people.
    pub fn title(self) -> &'static str {
        match self {
            Self::LastTickets => "The last tickets",
            Self::DoubleClick => "A double click",
            Self::DeliveredTwice => "A payment request that is delivered twice",
            Self::LostReply => "A lost reply",
        }
    }

    /// Returns what differs between the sides.
    pub fn differs(self) -> &'static str {
        match self {
            Self::LastTickets => "inventory's strategy",
            Self::DoubleClick => "checkout's lock",
            Self::DeliveredTwice => "billing's lock",
            Self::LostReply => "the payment key",
        }
    }

    /// Returns the value of the setting that differs, and the plan, of each side.
    pub(crate) fn sides(self, args: &CompareArgs) -> Vec<(&'static str, Plan)> {
        let plan = self.plan(args);
        match self {
            Self::LastTickets => {
                let side = |&strategy: &Strategy| (strategy.name(), Plan { strategy, ..plan.clone() });
                args.strategies.iter().map(side).collect()
            }
            Self::DoubleClick | Self::DeliveredTwice => {
                let mut locks = vec![ChargeStrategy::None, plan.charge_strategy()];
                locks.dedup();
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
            Self::LastTickets => [money, keys],
            Self::DoubleClick | Self::DeliveredTwice => [seats, keys],
            Self::LostReply => [seats, money],
        };
        format!("{} buyers, {} seats, {}", plan.buyers, plan.events * plan.capacity, settings.join(", "))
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
                events: args.events,
                capacity: args.capacity,
                buyers: args.buyers,
                storm: (!args.no_storm).then(StormPlan::default),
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
        assert_eq!(args.experiments.len(), 4);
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
}
