//! [`Experiment`]: the one record of a round, a scene, a lab's sale or the audience's sale. The page shows
//! its verdict, which comes from the judge in the crate `buyers`.

use buyers::judge::{Verdict, round_names};
use buyers::scene::Scene;
use buyers::{Plan, RoundReport, RunId};
use serde::Serialize;
use ticketing_types::inventory::EventView;
use ticketing_types::{Card, ChargeStrategy, EventId, PaymentKey, Strategy};
use utoipa::ToSchema;

use super::room;

/// The verdict on an experiment.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub(crate) struct Experiment {
    pub(crate) event_id: EventId,
    /// What it ran.
    #[schema(example = "double-click")]
    name: String,
    strategy: Strategy,
    charge_strategy: ChargeStrategy,
    payment_key: PaymentKey,
    #[serde(serialize_with = "round_names")]
    verdict: Verdict,
    reason: String,
    /// Whether its race took place. Otherwise it cannot pass.
    has_raced: bool,
}

/// The body of `GET /v1/experiments`.
#[derive(Serialize, ToSchema)]
pub(crate) struct ExperimentList {
    /// Newest first.
    pub(crate) experiments: Vec<Experiment>,
}

impl Experiment {
    pub(crate) fn of_round(name: &str, report: &RoundReport) -> Self {
        Self {
            event_id: report.event_id.clone(),
            name: name.to_owned(),
            strategy: report.strategy,
            charge_strategy: report.charge_strategy,
            payment_key: report.payment_key,
            verdict: report.verdict,
            reason: report.reason.clone(),
            has_raced: report.protections.has_raced,
        }
    }

    /// Returns `None` for a scene without a result.
    pub(crate) fn of_scene(name: &str, scene: &Scene) -> Option<Self> {
        let (result, (strategy, charge_strategy)) = (scene.result.as_ref()?, scene.setup.strategies());
        Some(Self {
            event_id: scene.event_id.clone(),
            name: name.to_owned(),
            strategy,
            charge_strategy,
            payment_key: scene.setup.payment_key,
            verdict: result.verdict,
            reason: result.reason.clone(),
            has_raced: result.has_raced,
        })
    }
}

/// Whether the buyers of this event are phones, a slide or a lab. Only the box office sees all their
/// requests.
pub(crate) fn is_watched(event_id: &EventId) -> bool {
    [room::PREFIX, "talk-", "lab-"].iter().any(|prefix| event_id.as_str().starts_with(prefix))
}

/// Returns the name and the plan of a watched experiment. A room has its strategy in its id, and other events
/// have their settings in their name, as in `Gala: lost-reply seats=raft charges=raft keys=fresh`.
pub(crate) fn plan_of(event: &EventView) -> Option<(&str, Plan)> {
    let (name, strategy, charge_strategy, payment_key) = match room::strategy(&event.id) {
        Some(strategy) => ("room", strategy, room::safe_charge_strategy(strategy), PaymentKey::Stable),
        None => {
            let (_, settings) = event.name.as_str().rsplit_once(": ")?;
            let [name, "seats", seats, "charges", charges, "keys", keys] =
                Vec::from_iter(settings.split([' ', '=']))[..]
            else {
                return None;
            };
            (name, seats.parse().ok()?, charges.parse().ok()?, keys.parse().ok()?)
        }
    };
    let plan = Plan {
        event: Some(event.id.clone()),
        charge_strategy: Some(charge_strategy),
        payment_key: Some(payment_key),
        capacity: event.capacity.try_into().ok()?,
        // Its buyers come as they like.
        buyers: 0,
        clicks: if name == "double-click" { 2 } else { 1 },
        card: if name == "lost-reply" { Card::CardLostReply } else { Card::CardOk },
        storm: None,
        ..Plan::new(RunId::fresh(), strategy)
    };
    Some((name, plan))
}
