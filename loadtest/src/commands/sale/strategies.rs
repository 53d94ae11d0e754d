//! `loadtest sale --strategies`: the same sale for each strategy, to show what each protection costs.
//!
//! The strategies take turns, and their order rotates each round, so that a machine slowdown affects them
//! all. In each round, all of them get the same buyers.

use buyers::judge::{self, Control, Part, Reading, Side, Threshold};
use buyers::{Plan, RunId, Shop, ShopError};
use futures::StreamExt as _;
use kit_output::{errln, out};
use ticketing_types::Strategy;

use super::{Venue, health_probe, sell, write_reports};
use crate::cli::SaleArgs;
use crate::explain::conclusion::Conclusion;
use crate::explain::costs;
use crate::measurements::costs::{Cost, Costs, RoundCost};
use crate::measurements::surroundings::Surroundings;
use crate::plan::sale::Settings;
use crate::report::goose_files::GooseReports;
use crate::report::reserved_files::ReservedFiles;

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

/// Runs all rounds, prints the table, writes the reports, and returns the exit status.
pub(super) async fn compare(
    args: &SaleArgs,
    settings: &Settings,
    mut venue: Venue,
    reports: &GooseReports,
    reserved: &mut ReservedFiles,
) -> anyhow::Result<u8> {
    let mut contenders = Vec::new();
    let rounds = async {
        for &strategy in &settings.strategies {
            contenders.push(Contender::warm_up(&venue.target.shop, new_plan(settings, strategy, 0)).await?);
        }
        for round in 1..=settings.rounds {
            for turn in 0..contenders.len() {
                let index = (round as usize - 1 + turn) % contenders.len();
                let contender = &mut contenders[index];
                if contender.side.unavailable.is_some() {
                    continue;
                }
                errln!("round {round}/{} {}", settings.rounds, contender.side.setting);
                let plan = new_plan(settings, contender.side.strategy, round);
                let sale =
                    sell(&venue.target, settings, &plan, &venue.buyers_started, &mut venue.lateness).await?;
                let is_cut_short = sale.is_cut_short;
                contender.add(sale);
                if is_cut_short {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    };
    let mut surroundings = Surroundings::default();
    let was_stopped = health_probe::watch(&venue.target, &mut surroundings, rounds).await?;

    let sides =
        judge::sides(contenders.iter().map(|it| it.side.clone()).collect(), Some(Control::ANY_DAMAGE));
    let parts = sides.chunks(1).zip(&contenders).map(|(sides, contender)| Part {
        name: format!("audit ({})", sides[0].name),
        summary: sides[0].reason.clone(),
        sides,
        thresholds: contender.thresholds.clone(),
    });
    let lateness = venue.lateness.describe();
    let verdict = judge::run(judge::Run {
        parts: parts.collect(),
        shares_thresholds: true,
        lateness: lateness.clone(),
        is_strict: args.strict,
        was_stopped,
    });

    let costs = Costs {
        strategies: sides.iter().zip(contenders).map(|(side, it)| Cost::new(side, it.costs)).collect(),
        command: args.command_line_with_variables().to_string(),
        settings: costs::describe_settings(settings, &venue.target.name, &venue.profiles),
    };
    let caveats = costs::caveats(&sides, surroundings, lateness, &venue.profiles);
    let explanation = costs.explanation(settings, &venue.target.name, &sides, &caveats, was_stopped);
    let conclusion = Conclusion::explained(verdict, explanation, &caveats);
    venue.target.close(conclusion.verdict).await;

    out!("\n{}", costs.text(&conclusion));
    write_reports(&conclusion, costs.render(&reports.files, &conclusion), reports, reserved)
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
        let side =
            Side { setting: plan.strategy.name(), strategy: plan.strategy, rounds: Vec::new(), unavailable };
        Ok(Self { side, costs: Vec::new(), thresholds: Vec::new() })
    }

    fn add(&mut self, round: super::Round) {
        self.costs.push(RoundCost::of(&round.evidence, &round.tickets));
        self.side.rounds.push(round.report);

        let severity = |threshold: &Threshold| {
            (threshold.reading == Reading::Missed, threshold.reading != Reading::Met, threshold.value)
        };
        for (index, threshold) in round.thresholds.into_iter().enumerate() {
            let threshold =
                Threshold { rule: format!("{} ({})", threshold.rule, self.side.setting), ..threshold };
            match self.thresholds.get_mut(index) {
                Some(worst) if severity(&threshold) > severity(worst) => *worst = threshold,
                Some(_) => {}
                None => self.thresholds.push(threshold),
            }
        }
    }
}
