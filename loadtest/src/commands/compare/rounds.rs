//! Runs the rounds of one experiment.
//!
//! An experiment compares *sides*: variants that differ in one setting. Most rounds are a *burst*, in which
//! all buyers arrive at once. The sides' bursts are interleaved, and their order rotates each round, so that
//! a machine slowdown affects them all.

use buyers::failover::{self, Failover};
use buyers::{Plan, Progress, RoundReport, RunId, Shop, ShopError, held_lock, judge, paused, round};

use super::progress_meter::ProgressMeter;
use crate::cli::CompareArgs;
use crate::experiment::{Experiment, KEYS_WITH_UNIQUE, Method, Subject};
use crate::measurements::experiment_report::ExperimentReport;
use crate::measurements::timeline::Timeline;
use crate::measurements::traffic::Curve;
use crate::plan::round_plans;
use crate::send::send_buyers;

/// An experiment in progress.
pub(super) struct Rounds<'a> {
    pub(super) experiment: Experiment,
    pub(super) args: &'a CompareArgs,
    pub(super) shop: &'a Shop,
    pub(super) meter: &'a ProgressMeter,
}

/// One side of an experiment, and its rounds so far.
pub(super) struct Side {
    /// This side's value of the varied setting, such as `raft`.
    pub(super) setting: &'static str,
    pub(super) plan: Plan,
    pub(super) rounds: Vec<RoundReport>,
    /// Why the shop cannot run this side.
    pub(super) unavailable: Option<String>,
}

impl From<Side> for judge::Side {
    fn from(Side { setting, plan, rounds, unavailable }: Side) -> Self {
        Self { setting, strategy: plan.strategy, rounds, unavailable }
    }
}

impl Rounds<'_> {
    /// Runs all rounds. Returns the report and, for burst experiments, each side's first-round timeline. If
    /// this is cancelled, `sides` has the finished rounds.
    pub(super) async fn run(
        &self,
        sides: &mut Vec<Side>,
    ) -> anyhow::Result<(ExperimentReport, Vec<Timeline>)> {
        let Self { experiment, args, .. } = *self;
        self.meter.start_experiment(experiment.title());

        let side = |(setting, plan)| Side { setting, plan, rounds: Vec::new(), unavailable: None };
        sides.extend(round_plans::sides(experiment, args).into_iter().map(side));
        if sides.iter().any(|side| side.plan.fault.is_some()) && self.shop.ignores_faults().await {
            let reason = "this shop does not allow faults, and the round needs one";
            for side in sides.iter_mut() {
                side.unavailable = Some(reason.to_owned());
            }
        }

        let mut timelines = Vec::new();
        let mut failover = None;
        let mut traffic = None;
        match experiment.method() {
            Method::Partition => {
                failover = self.partition_leader(&mut sides[0]).await?;
                self.hold_lock_across_election(&mut sides[1]).await?;
            }
            Method::Pause => self.pause_holders(sides).await?,
            Method::Arrivals => traffic = self.send_traffic(sides).await?,
            Method::Burst => timelines = self.send_bursts(sides).await?,
        }

        let report = judge_experiment(experiment, args, sides.drain(..).map(Into::into).collect(), traffic);
        Ok((ExperimentReport { failover, ..report }, timelines))
    }

    /// Runs `--rounds` bursts for each side. Returns the timelines of the first round.
    async fn send_bursts(&self, sides: &mut [Side]) -> anyhow::Result<Vec<Timeline>> {
        let mut timelines = Vec::new();
        for round_index in 0..self.args.rounds {
            let round = format!("round {}/{}", round_index + 1, self.args.rounds);
            let first_side = round_index as usize % sides.len().max(1);
            let (head, tail) = sides.split_at_mut(first_side);
            for side in tail.iter_mut().chain(head) {
                if side.unavailable.is_none() {
                    let seed = self.args.seed.wrapping_add(round_index.into());
                    let plan = Plan { run: RunId::fresh(), seed, ..side.plan.clone() };
                    let label = format!("{} {}, {round}", self.experiment.name(), side.setting);
                    match self.send_burst(&plan, &label).await {
                        Ok((report, timeline)) => {
                            side.rounds.push(report);
                            if round_index == 0 {
                                timelines.push(timeline);
                            }
                        }
                        Err(error) => {
                            side.unavailable = Some(ShopError::into_skip_reason(error.downcast()?)?)
                        }
                    }
                }
                self.meter.finish_round(&round, side.setting, side.rounds.get(round_index as usize));
            }
        }
        Ok(timelines)
    }

    /// Runs and judges one burst. `label` is shown beside the progress bar.
    async fn send_burst(&self, plan: &Plan, label: &str) -> anyhow::Result<(RoundReport, Timeline)> {
        let progress = Progress::default();
        let mut goose_requests = None;
        let burst = async || {
            let sent = send_buyers::burst(self.shop, plan, self.args.retry_for, &progress).await?;
            goose_requests = Some(sent.goose_requests);
            anyhow::Ok(sent.burst)
        };
        let round = round::play(self.shop, plan, &progress, burst);
        let evidence = self.meter.show_during(label, &progress, round).await?;

        let report = RoundReport { goose_requests, ..judge::round(&evidence) };
        Ok((report, Timeline::of(plan.strategy, &evidence.burst.records)))
    }

    /// Runs the first test of `leader-fails`: a sale during which the lock cluster's leader is partitioned.
    async fn partition_leader(&self, side: &mut Side) -> anyhow::Result<Option<Failover>> {
        let plan = Plan { seed: self.args.seed, ..side.plan.clone() };
        let progress = Progress::default();
        let mut goose_requests = None;
        let mut observed_failover = None;
        let send = async |arrivals| {
            let sent =
                send_buyers::one_by_one(self.shop, &plan, self.args.retry_for, &progress, arrivals).await?;
            goose_requests = Some(sent.goose_requests);
            anyhow::Ok(sent.burst)
        };

        let round = failover::run(self.shop, &plan, &progress, send);
        match self.meter.show_during(&self.experiment.name(), &progress, round).await {
            Ok((report, failover)) => {
                side.rounds.push(RoundReport { goose_requests, ..report });
                observed_failover = Some(failover);
            }
            Err(error) => side.unavailable = Some(ShopError::into_skip_reason(error.downcast()?)?),
        }
        self.meter.finish_round("round 1/1", side.setting, side.rounds.first());
        Ok(observed_failover)
    }

    /// Runs the second test of `leader-fails`: a purchase holds the lock while a new leader is elected.
    async fn hold_lock_across_election(&self, side: &mut Side) -> anyhow::Result<()> {
        let plan = Plan { run: RunId::fresh(), seed: self.args.seed, ..side.plan.clone() };
        let progress = Progress::default();
        let label = "leader-fails, while the lock is held";
        match self.meter.show_during(label, &progress, held_lock::run(self.shop, &plan, &progress)).await {
            Ok(report) => side.rounds.push(report),
            Err(error) => side.unavailable = Some(ShopError::into_skip_reason(error)?),
        }
        self.meter.finish_round("round 1/1", side.setting, side.rounds.first());
        Ok(())
    }

    /// Runs `paused-holder` for all sides together: each lock holder is paused until its lock expires.
    async fn pause_holders(&self, sides: &mut [Side]) -> anyhow::Result<()> {
        let plan = |side: &Side| Plan { run: RunId::fresh(), seed: self.args.seed, ..side.plan.clone() };
        let plans: Vec<_> = sides.iter().map(plan).collect();
        let progress = Progress::default();
        let label = "paused-holder, until the lock expires";
        match self.meter.show_during(label, &progress, paused::run(self.shop, &plans, &progress)).await {
            Ok(reports) => {
                for (side, report) in sides.iter_mut().zip(reports) {
                    side.rounds.push(report);
                }
            }
            Err(error) => {
                let reason = ShopError::into_skip_reason(error)?;
                for side in sides.iter_mut() {
                    side.unavailable = Some(reason.clone());
                }
            }
        }
        for side in sides.iter() {
            self.meter.finish_round("round 1/1", side.setting, side.rounds.first());
        }
        Ok(())
    }
}

/// Has the judge assess an experiment's sides, whose verdicts are printed as soon as it ends.
pub(crate) fn judge_experiment(
    experiment: Experiment,
    args: &CompareArgs,
    sides: Vec<judge::Side>,
    traffic: Option<Curve>,
) -> ExperimentReport {
    let control = judge::Control { rates: traffic.as_ref().map(Curve::rates), ..experiment.control() };
    // The second pair of `lost-reply` has its own control.
    let (second_pair, sides) = sides.into_iter().partition(|side| KEYS_WITH_UNIQUE.contains(&side.setting));
    let mut sides = judge::sides(sides, Some(control));
    sides.extend(judge::sides(second_pair, Some(judge::Control { setting: KEYS_WITH_UNIQUE[0], ..control })));
    ExperimentReport {
        name: experiment,
        scenario: round_plans::scenario(experiment, args),
        differs: experiment.differs(),
        same: round_plans::shared_settings(experiment, args),
        verdict: judge::experiment(&sides),
        sides,
        has_injected_delay: experiment.subject() == Subject::SeatStrategy && args.widen_ms > 0,
        has_chosen_sides: round_plans::has_chosen_sides(experiment, args),
        failover: None,
        traffic,
    }
}
