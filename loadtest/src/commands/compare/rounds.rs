//! Runs the rounds of one experiment.
//!
//! The sides are interleaved, and their order rotates each round, so that a machine slowdown affects them
//! all.

use anyhow::bail;
use buyers::failover::{self, Failover};
use buyers::{
    Evidence, Plan, Progress, RoundReport, RunId, Shop, ShopError, StrategyVerdict, held_lock, judge, paused,
    round,
};

use super::progress_meter::ProgressMeter;
use super::round_plans;
use crate::cli::CompareArgs;
use crate::drive_goose::send_buyers;
use crate::experiment::Experiment;
use crate::report::{ExperimentReport, SideReport, Surroundings, Timeline};

/// An experiment in progress.
pub(super) struct Rounds<'a> {
    pub(super) experiment: Experiment,
    pub(super) args: &'a CompareArgs,
    pub(super) shop: &'a Shop,
    pub(super) surroundings: &'a Surroundings,
    pub(super) meter: &'a ProgressMeter,
}

/// One side of an experiment, and its rounds so far.
pub(super) struct Side {
    pub(super) setting: &'static str,
    pub(super) plan: Plan,
    pub(super) rounds: Vec<RoundReport>,
    /// Why the shop cannot run this side.
    pub(super) unavailable: Option<String>,
}

impl Rounds<'_> {
    /// Runs all rounds. Returns the report and, for burst experiments, each side's first-round timeline.
    pub(super) async fn run(&self) -> anyhow::Result<(ExperimentReport, Vec<Timeline>)> {
        let Self { experiment, args, .. } = *self;
        self.meter.begin(experiment.title());
        let side = |(setting, plan)| Side { setting, plan, rounds: Vec::new(), unavailable: None };
        let mut sides: Vec<_> = round_plans::sides(experiment, args).into_iter().map(side).collect();
        if sides.iter().any(|side| side.plan.fault.is_some()) && self.shop.ignores_faults().await {
            let why = "this shop does not allow faults, and the round needs one";
            for side in sides.iter_mut() {
                side.unavailable = Some(why.to_owned());
            }
        }
        let mut timelines = Vec::new();
        let mut failover = None;
        let mut traffic = None;
        match experiment {
            Experiment::LeaderFails => {
                failover = self.partition_leader(&mut sides[0]).await?;
                self.hold_lock_across_election(&mut sides[1]).await?;
            }
            Experiment::PausedHolder => self.pause_holders(&mut sides).await?,
            Experiment::Traffic => traffic = self.send_traffic(&mut sides).await?,
            _ => timelines = self.send_bursts(&mut sides).await?,
        }
        let report = ExperimentReport {
            name: experiment,
            scenario: round_plans::scenario(experiment, args),
            differs: experiment.differs(),
            same: round_plans::shared_settings(experiment, args),
            sides: sides.into_iter().map(|side| side.judge(experiment)).collect(),
            failover,
            traffic,
        };
        Ok((report, timelines))
    }

    async fn send_bursts(&self, sides: &mut [Side]) -> anyhow::Result<Vec<Timeline>> {
        let mut timelines = Vec::new();
        for n in 0..self.args.rounds {
            let round = format!("round {}/{}", n + 1, self.args.rounds);
            let (later, sooner) = sides.split_at_mut(n as usize % sides.len().max(1));
            for side in sooner.iter_mut().chain(later) {
                if side.unavailable.is_none() {
                    let seed = self.args.seed.wrapping_add(n.into());
                    let plan = Plan { run: RunId::fresh(), seed, ..side.plan.clone() };
                    let label = format!("{} {}, {round}", self.experiment.name(), side.setting);
                    match self.send_burst(&plan, &label).await {
                        Ok((report, timeline)) => {
                            side.rounds.push(report);
                            if n == 0 {
                                timelines.push(timeline);
                            }
                        }
                        Err(error) => side.unavailable = Some(why_unavailable(error.downcast()?)?),
                    }
                }
                self.meter.count(&round, side.setting, side.rounds.get(n as usize));
            }
        }
        Ok(timelines)
    }

    async fn send_burst(&self, plan: &Plan, label: &str) -> anyhow::Result<(RoundReport, Timeline)> {
        let progress = Progress::default();
        let mut goose_requests = None;
        let burst = async || {
            let sent = send_buyers::burst(self.shop, plan, self.args.retry_for, &progress).await?;
            goose_requests = Some(sent.goose_requests);
            anyhow::Ok(sent.burst)
        };
        let evidence =
            self.meter.during(label, &progress, round::play(self.shop, plan, &progress, burst)).await?;
        if self.used_other_protection(&evidence) {
            let wanted = plan.charge_strategy();
            let detail = format!(
                "the shop did not use the charge strategy {wanted}: it is too old, or a service has no \
                 --lock-urls"
            );
            bail!(ShopError::StrategyUnavailable { detail });
        }
        let report = if self.surroundings.pauses_holders_in(self.experiment.service()) {
            judge::experiment_with_pauses(&evidence, self.experiment.race())
        } else {
            judge::experiment(&evidence, self.experiment.race())
        };
        let report = RoundReport { goose_requests, ..report };
        Ok((report, Timeline::of(plan.strategy, &evidence.burst.records)))
    }

    /// Whether the shop used a different protection than the lock under test. The result would then be
    /// wrongly credited to that lock.
    fn used_other_protection(&self, evidence: &Evidence) -> bool {
        matches!(self.experiment, Experiment::DoubleClick | Experiment::DeliveredTwice)
            && (evidence.charge_strategy() != evidence.plan.charge_strategy()
                || evidence.lock_use.without_lock.contains(self.experiment.service()))
    }

    async fn partition_leader(&self, side: &mut Side) -> anyhow::Result<Option<Failover>> {
        let plan = Plan { seed: self.args.seed, ..side.plan.clone() };
        let progress = Progress::default();
        let mut goose_requests = None;
        let mut timeline = None;
        let send = async |arrivals| {
            let sent =
                send_buyers::one_by_one(self.shop, &plan, self.args.retry_for, &progress, arrivals).await?;
            goose_requests = Some(sent.goose_requests);
            anyhow::Ok(sent.burst)
        };
        let round = failover::run(self.shop, &plan, &progress, send);
        match self.meter.during(&self.experiment.name(), &progress, round).await {
            Ok((report, seen)) => {
                side.rounds.push(RoundReport { goose_requests, ..report });
                timeline = Some(seen);
            }
            Err(error) => side.unavailable = Some(why_unavailable(error.downcast()?)?),
        }
        self.meter.count("round 1/1", side.setting, side.rounds.first());
        Ok(timeline)
    }

    async fn hold_lock_across_election(&self, side: &mut Side) -> anyhow::Result<()> {
        let plan = Plan { run: RunId::fresh(), seed: self.args.seed, ..side.plan.clone() };
        let progress = Progress::default();
        let label = "leader-fails, while the lock is held";
        match self.meter.during(label, &progress, held_lock::run(self.shop, &plan, &progress)).await {
            Ok(report) => side.rounds.push(report),
            Err(error) => side.unavailable = Some(why_unavailable(error)?),
        }
        self.meter.count("round 1/1", side.setting, side.rounds.first());
        Ok(())
    }

    async fn pause_holders(&self, sides: &mut [Side]) -> anyhow::Result<()> {
        let plan = |side: &Side| Plan { run: RunId::fresh(), seed: self.args.seed, ..side.plan.clone() };
        let plans: Vec<_> = sides.iter().map(plan).collect();
        let progress = Progress::default();
        let label = "paused-holder, until the lock expires";
        match self.meter.during(label, &progress, paused::run(self.shop, &plans, &progress)).await {
            Ok(reports) => {
                for (side, report) in sides.iter_mut().zip(reports) {
                    side.rounds.push(report);
                }
            }
            Err(error) => {
                let why = why_unavailable(error)?;
                for side in sides.iter_mut() {
                    side.unavailable = Some(why.clone());
                }
            }
        }
        for side in sides.iter() {
            self.meter.count("round 1/1", side.setting, side.rounds.first());
        }
        Ok(())
    }
}

/// Returns why the shop cannot run a side. Any other error ends the comparison.
pub(super) fn why_unavailable(error: ShopError) -> Result<String, ShopError> {
    match error {
        ShopError::StrategyUnavailable { detail } => Ok(detail),
        error => Err(error),
    }
}

/// Whether a round had more buyers than seats, but too few of them were served to test the protection.
fn served_too_few(round: &RoundReport) -> bool {
    // The verdict on a held lock already covers its buyers.
    !round.checks.contains_key(judge::HELD_LOCK)
        && round.buyers > round.capacity
        && round.unserved > 0
        && round.sold + round.sold_out <= round.capacity
}

impl Side {
    fn judge(self, experiment: Experiment) -> SideReport {
        let mut result = judge::strategy(self.plan.strategy, self.rounds);
        let is_clean = matches!(result.verdict, StrategyVerdict::Pass | StrategyVerdict::RaceNotReproduced);
        if is_clean && experiment.is_about_seats() && result.rounds.iter().all(served_too_few) {
            result.verdict = StrategyVerdict::Unknown;
            result.reason = "too few buyers were served to oversell any seat".to_owned();
        }
        match (self.unavailable, result.verdict) {
            (None, _) | (_, StrategyVerdict::Fail) => {}
            (Some(why), StrategyVerdict::Skipped) => result.reason = why,
            (Some(why), _) => {
                result.verdict = StrategyVerdict::Unknown;
                result.reason = format!("not available after round {}: {why}", result.rounds.len());
            }
        }
        SideReport { setting: self.setting, result }
    }
}
