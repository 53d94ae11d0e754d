//! The API types of a round, and their validation. A round is a short load test that the box office runs
//! against its own shop (`stage/workers/rounds.rs`).

use buyers::{Plan, RoundProgress, RoundReport, RunId, StormPlan};
use serde::{Deserialize, Serialize};
use service_core::problem::{FieldError, Problem};
use ticketing_types::context::{parse_charge_strategy, parse_strategy};
use ticketing_types::{EventId, PaymentKey};
use timestamp::Timestamp;
use utoipa::ToSchema;

const CAPACITY_MAX: u32 = 1000;
const BUYERS_MAX: u32 = 2000;
const CLICKS_MAX: u32 = 2;

/// The body of `POST /v1/rounds`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StartRound {
    /// How inventory protects the seats: `none`, `process`, `raft`, …
    #[schema(value_type = ticketing_types::Strategy)]
    pub(crate) strategy: String,
    /// How checkout and billing prevent double charges: `none`, `process`, `raft`, `raft-unfenced` or
    /// `unique`. The default depends on `strategy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ticketing_types::ChargeStrategy>)]
    pub(crate) charge_strategy: Option<String>,
    /// The number of seats.
    #[schema(minimum = 1, maximum = 1000, example = 5)]
    pub(crate) capacity: u32,
    /// The number of concurrent buyers.
    #[schema(minimum = 1, maximum = 2000, example = 20)]
    pub(crate) buyers: u32,
    /// Concurrent copies of each purchase request: 2 is a double click (default: 1).
    #[serde(default = "default_one")]
    #[schema(minimum = 1, maximum = 2)]
    pub(crate) clicks: u32,
    /// Whether to test the strategy with one purchase first (default: true).
    #[serde(default = "default_true")]
    pub(crate) probe: bool,
    /// Whether a retry storm follows the burst (default: true).
    #[serde(default = "default_true")]
    pub(crate) retry_storm: bool,
    /// `stable` or `fresh` (default: `stable`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) payment_key: Option<PaymentKey>,
    /// The random seed. The same seed generates the same buyers (default: 1).
    #[serde(default = "default_one")]
    pub(crate) seed: u64,
    /// Whether the round only measures speed. The page then keeps the halls of other rounds (default: false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_benchmark: bool,
    /// A second round, which starts as soon as this one has ended. Clearing the stage before that cancels it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) then: Option<Then>,
}

/// The settings that differ in the second round.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Then {
    #[schema(value_type = ticketing_types::Strategy)]
    strategy: String,
    /// The default depends on `strategy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ticketing_types::ChargeStrategy>)]
    charge_strategy: Option<String>,
}

fn default_true() -> bool {
    true
}

fn default_one<T: From<u8>>() -> T {
    1.into()
}

impl StartRound {
    /// Returns the request of the second round, if there is one.
    pub(crate) fn second_round(&self) -> Option<Self> {
        let Then { strategy, charge_strategy } = self.then.clone()?;
        Some(Self { strategy, charge_strategy, then: None, ..self.clone() })
    }

    /// Checks the limits, and returns the plan of the round.
    pub(crate) fn plan(&self, run: RunId) -> Result<Plan, Problem> {
        let strategy = parse_strategy(&self.strategy)?;
        if let Some(second) = self.second_round() {
            // Validate the second round now, while the client can still get the error.
            second.plan(run.clone())?;
        }
        self.check_limits()?;

        Ok(Plan {
            seed: self.seed,
            scenario: self.is_benchmark.then_some("speed"),
            charge_strategy: self.charge_strategy.as_deref().map(parse_charge_strategy).transpose()?,
            payment_key: self.payment_key,
            capacity: self.capacity,
            buyers: self.buyers,
            clicks: self.clicks,
            storm: self.retry_storm.then(StormPlan::default),
            ..Plan::new(run, strategy)
        })
    }

    /// Reports all numbers that are out of range in one error.
    fn check_limits(&self) -> Result<(), Problem> {
        let limits = [
            ("/capacity", self.capacity, CAPACITY_MAX),
            ("/buyers", self.buyers, BUYERS_MAX),
            ("/clicks", self.clicks, CLICKS_MAX),
        ];
        let mut errors = Vec::new();
        for (pointer, value, max) in limits {
            if !(1..=max).contains(&value) {
                let reason = format!("must be a whole number from 1 to {max}");
                errors.push(FieldError { pointer: pointer.into(), reason });
            }
        }
        if errors.is_empty() { Ok(()) } else { Err(Problem::invalid_request(errors)) }
    }
}

/// The status of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RoundStatus {
    /// In progress.
    Running,
    /// Finished: see `result`.
    Done,
    /// The strategy is not available: see `detail`.
    Skipped,
    /// It could not finish: see `detail`.
    Failed,
}

/// One round.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct RoundView {
    pub(crate) id: String,
    pub(crate) status: RoundStatus,
    /// The requested settings.
    pub(crate) request: StartRound,
    /// The event it sells.
    pub(crate) event_id: EventId,
    pub(crate) started_at: Timestamp,
    pub(crate) progress: RoundProgress,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) result: Option<RoundReport>,
    /// Why there is no result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<String>,
    /// The id of the round that `request.then` has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<String>,
}

/// The body of `GET /v1/rounds`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct RoundList {
    /// Newest first.
    pub(crate) rounds: Vec<RoundView>,
}

#[cfg(test)]
mod tests {
    use ticketing_types::{ChargeStrategy, Strategy};

    use super::*;

    fn validate(strategy: &str, capacity: u32, buyers: u32) -> Result<Strategy, Problem> {
        let body = serde_json::json!({"strategy": strategy, "capacity": capacity, "buyers": buyers});
        Ok(plan(body)?.strategy)
    }

    fn plan(body: serde_json::Value) -> Result<Plan, Problem> {
        serde_json::from_value::<StartRound>(body).expect("a well-formed request").plan(RunId::named("test"))
    }

    #[test]
    fn the_buyers_of_a_round_ask_for_its_charge_strategy() {
        let plan_with = |name| {
            plan(serde_json::json!({"strategy": "none", "charge_strategy": name, "capacity": 1, "buyers": 1}))
        };
        assert_eq!(plan_with("unique").unwrap().burst_order(0).charge_strategy, Some(ChargeStrategy::Unique));
        assert_eq!(plan_with("atomic").unwrap_err().slug, "unknown-strategy");
    }

    #[test]
    fn a_round_has_limits() {
        assert_eq!(validate("raft", 1000, 2000), Ok(Strategy::Raft));

        let problem = validate("none", 0, 2001).expect_err("both out of range");
        assert_eq!(problem.slug, "invalid-request");
        assert_eq!(problem.member::<Vec<serde_json::Value>>("errors").map(|errors| errors.len()), Some(2));

        assert_eq!(validate("mutex", 1, 1).expect_err("unknown").slug, "unknown-strategy");
    }
}
