//! `loadtest sale --strategies`: the same sale for each strategy, to show what each protection costs.
//!
//! The strategies take turns, and their order rotates each round, so that a machine slowdown affects them
//! all. In each round, all of them get the same buyers.

use buyers::judge::{self, Control, Part, Reading, Side, Threshold};
use buyers::{Plan, RunId, Shop, ShopError};
use futures::StreamExt as _;
use kit_output::errln;
use ticketing_types::Strategy;

use super::{open, sell};
use crate::commands::load_test::LoadTest;
use crate::commands::results::{Figures, Results, Sale};
use crate::explain::costs::describe_settings;
use crate::measurements::costs::{Cost, Costs, RoundCost};
use crate::plan::sale::Settings;

/// The purchases that open the shop's connections and sessions for a strategy, and how many run at once.
const WARM_UP_BUYERS: u32 = 100;
const WARM_UP_CLIENTS: usize = 8;

/// One strategy's rounds so far.
struct Contender {
    side: Side,
    costs: Vec<RoundCost>,
    /// For each threshold, the round with the worst reading. Among those, the one with the highest value.
    thresholds: Vec<Threshold>,
}

/// Runs all rounds.
pub(super) async fn send<'a>(test: &mut LoadTest, sale: Sale<'a>) -> anyhow::Result<Results<'a>> {
    let settings = sale.settings;
    let mut contenders = Vec::new();
    let conditions = test.send(async |venue| {
        errln!("opening the shop");
        let (shop, config) = open(venue, sale).await?;
        for &strategy in &settings.strategies {
            errln!("warming up {strategy}");
            contenders.push(Contender::warm_up(&shop, new_plan(settings, strategy, 0)).await?);
        }
        for round in 1..=settings.rounds {
            for turn in 0..contenders.len() {
                let index = (round as usize - 1 + turn) % contenders.len();
                let contender = &mut contenders[index];
                if contender.side.unavailable.is_none() && !venue.conditions.was_stopped {
                    errln!("round {round}/{} {}", settings.rounds, contender.side.setting);
                    let plan = new_plan(settings, contender.side.strategy, round);
                    match sell(venue, &shop, &config, settings, &plan).await {
                        Ok(round) => contender.add(round, venue.conditions.was_stopped),
                        Err(error) => {
                            contender.side.unavailable = Some(ShopError::into_skip_reason(error.downcast()?)?)
                        }
                    }
                }
            }
        }
        Ok(())
    });
    let conditions = conditions.await?;

    let sides = contenders.iter().map(|contender| contender.side.clone()).collect();
    let sides = judge::sides(sides, Some(Control::ANY_DAMAGE)).into_iter().zip(contenders);
    let (strategies, parts) = sides
        .map(|(side, Contender { costs, thresholds, .. })| {
            (Cost::new(&side, costs), Part::of_strategy(side, thresholds, settings.are_strategies_named))
        })
        .unzip();
    let command = sale.args.command_line_with_variables().to_string();
    let costs = Costs { strategies, command, settings: describe_settings(settings, &conditions) };
    Ok(Results { parts, conditions, figures: Figures::Costs { sale, costs } })
}

/// Returns the plan of one round, with new events and keys. Its number is the seed of its buyers.
fn new_plan(settings: &Settings, strategy: Strategy, round: u32) -> Plan {
    let Plan { run, secret, .. } = Plan::new(RunId::fresh(), strategy);
    Plan { run, secret, strategy, seed: round.into(), ..settings.plan.clone() }
}

impl Contender {
    /// Makes some purchases that are not measured, unless the shop lacks this strategy.
    async fn warm_up(shop: &Shop, plan: Plan) -> Result<Self, ShopError> {
        let plan = Plan { events: 1, capacity: WARM_UP_BUYERS, buyers: WARM_UP_BUYERS, ..plan };
        let unavailable = shop.probe(&plan).await.err().map(ShopError::into_skip_reason).transpose()?;
        if unavailable.is_none() {
            shop.prepare(&plan).await?;
            let buy = async |order| drop(shop.buy(&order, plan.request_timeout).await);
            futures::stream::iter(plan.burst_orders()).for_each_concurrent(WARM_UP_CLIENTS, buy).await;
            _ = shop.audit_at_rest(&plan.event_ids(), plan.rest_timeout).await;
        }
        Ok(Self { side: Side::new(plan.strategy, unavailable), costs: Vec::new(), thresholds: Vec::new() })
    }

    fn add(&mut self, round: super::Round, is_cut_short: bool) {
        self.costs.push(RoundCost::of(&round.evidence, &round.tickets, is_cut_short));
        self.side.rounds.push(round.report);

        let severity = |threshold: &Threshold| {
            let is_missed = threshold.reading == Reading::Missed;
            (is_missed && threshold.is_final, is_missed, threshold.reading != Reading::Met, threshold.value)
        };
        for (index, mut threshold) in round.thresholds.into_iter().enumerate() {
            // A limit applies to each round, so later ones cannot make up for a miss.
            threshold.is_final |= threshold.reading == Reading::Missed && !is_cut_short;
            match self.thresholds.get_mut(index) {
                Some(worst) if severity(&threshold) > severity(worst) => *worst = threshold,
                Some(_) => {}
                None => self.thresholds.push(threshold),
            }
        }
    }
}
