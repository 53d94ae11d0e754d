//! `loadtest compare`: runs rounds of the experiments, and reports their sides next to each other.
//!
//! The sides alternate, and each round starts with another one. So a machine that becomes slower affects all of them.

mod scripted;
mod traffic;

use std::time::Duration;

use anyhow::Context as _;
use buyers::{
    Plan, Progress, RoundReport, RunId, Shop, ShopError, StrategyReport, StrategyVerdict, judge, round,
};
use indicatif::{ProgressBar, ProgressStyle};
use service_kit::Machine;

use crate::attack;
use crate::cli::CompareArgs;
use crate::experiment::Experiment;
use crate::report::{self, Comparison, ExperimentReport, SideReport, Timeline};
use crate::target::Target;

/// Runs the comparison, writes the reports, and returns the exit status.
#[allow(clippy::print_stdout)]
pub async fn run(args: &CompareArgs) -> anyhow::Result<u8> {
    std::fs::create_dir_all(&args.out)
        .with_context(|| format!("cannot write reports to {}", args.out.display()))?;
    if let Some(script) = &args.script {
        return scripted::run(args, script).await;
    }
    let target = Target::open(&args.shop).await?;
    let (mut experiments, mut strategies, mut timelines) = (Vec::new(), Vec::new(), Vec::new());
    for &experiment in &args.experiments {
        let (report, first_rounds) = attack::until_ctrl_c(all_rounds(args, &target.shop, experiment)).await?;
        if experiment == Experiment::LastTickets {
            strategies = report.sides.iter().map(|side| side.result.clone()).collect();
            timelines = first_rounds;
        }
        experiments.push(report);
    }
    let build = if cfg!(debug_assertions) { "debug" } else { "release" };
    let comparison = Comparison {
        version: format!("{} ({build} build)", env!("CARGO_PKG_VERSION")),
        machine: Machine::describe(),
        settings: settings(args, &target.name),
        experiments,
        strategies,
        timelines,
    };
    for experiment in &comparison.experiments {
        println!("\n{}", report::experiment(experiment));
    }
    print!("{}", report::wrap(&comparison.settings, 0));
    println!("Version {}, {}.", comparison.version, comparison.machine);
    report::write(&comparison, &args.out)?;
    let sides = comparison.experiments.into_iter().flat_map(|experiment| experiment.sides);
    let results: Vec<_> = sides.map(|side| side.result).collect();
    // The other experiments cause retries on purpose. Their latency counts only in a run without the last tickets.
    let timed = if comparison.strategies.is_empty() { &results } else { &comparison.strategies };
    let too_slow = args.max_p99_ms.is_some_and(|max_ms| timed.iter().any(|side| misses_p99(side, max_ms)));
    Ok(judge::exit_status(&results, too_slow))
}

fn settings(args: &CompareArgs, target: &str) -> String {
    let mut text = format!("{} rounds of each side, seed {}, {target}", args.rounds, args.seed);
    if args.experiments.contains(&Experiment::LastTickets) {
        let events =
            if args.events > 1 { format!("each of {} events", args.events) } else { "one event".to_owned() };
        text +=
            &format!(". The last tickets: {} buyers for {} seats of {events}", args.buyers, args.capacity);
    }
    if args.widen_ms > 0 {
        text += &format!(", {} ms of delay between read and write", args.widen_ms);
    }
    if let Some(key) = args.payment_key {
        text += &format!(", payment keys: {key}");
    }
    text + ". Counts are lowest–highest, times and speeds are medians."
}

/// One side of an experiment, and its rounds so far.
struct Side {
    setting: &'static str,
    plan: Plan,
    rounds: Vec<RoundReport>,
    /// Why the shop cannot run this side.
    unavailable: Option<String>,
}

impl Side {
    fn judge(self) -> SideReport {
        let mut result = judge::strategy(self.plan.strategy, self.rounds);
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

/// Runs an experiment. Also returns the sales in the first round of each side.
async fn all_rounds(
    args: &CompareArgs,
    shop: &Shop,
    experiment: Experiment,
) -> anyhow::Result<(ExperimentReport, Vec<Timeline>)> {
    eprintln!("{}", experiment.title());
    let side = |(setting, plan)| Side { setting, plan, rounds: Vec::new(), unavailable: None };
    let mut sides: Vec<_> = experiment.sides(args).into_iter().map(side).collect();
    let mut timelines = Vec::new();
    for n in 0..args.rounds {
        let first = n as usize % sides.len().max(1);
        let (later, sooner) = sides.split_at_mut(first);
        for side in sooner.iter_mut().chain(later).filter(|side| side.unavailable.is_none()) {
            let plan =
                Plan { run: RunId::fresh(), seed: args.seed.wrapping_add(n.into()), ..side.plan.clone() };
            let label = format!("round {}/{} {:<14}", n + 1, args.rounds, side.setting);
            match one_round(shop, &plan, args.retry_for, &label).await {
                Ok((report, timeline)) => {
                    side.rounds.push(report);
                    timelines.extend((n == 0).then_some(timeline));
                }
                Err(error) => match error.downcast()? {
                    ShopError::StrategyUnavailable { detail } => side.unavailable = Some(detail),
                    error => return Err(error.into()),
                },
            }
        }
    }
    let sides = sides.into_iter().map(Side::judge).collect();
    let report = ExperimentReport {
        name: experiment,
        differs: experiment.differs(),
        same: experiment.same(args),
        sides,
    };
    Ok((report, timelines))
}

async fn one_round(
    shop: &Shop,
    plan: &Plan,
    retry_for: Duration,
    label: &str,
) -> anyhow::Result<(RoundReport, Timeline)> {
    let progress = Progress::default();
    let mut goose_requests = None;
    let burst = async || {
        let (burst, requests) = attack::burst(shop, plan, retry_for, &progress).await?;
        goose_requests = Some(requests);
        anyhow::Ok(burst)
    };
    let evidence = tokio::select! {
        evidence = round::play(shop, plan, &progress, burst) => evidence?,
        () = show_progress(&progress, label) => unreachable!("it never ends"),
    };
    let report = RoundReport { goose_requests, ..judge::round(&evidence) };
    eprintln!("{label} {:5.1} s  {}: {}", report.wall_ms / 1000.0, report.verdict, report.reason);
    Ok((report, Timeline::of(plan.strategy, &evidence.burst.records)))
}

/// Shows on a terminal how far the round is, until it is dropped. A log gets a line per finished round only.
async fn show_progress(progress: &Progress, label: &str) {
    let style =
        ProgressStyle::with_template("{prefix} {bar:30} {pos}/{len} {msg}").expect("a valid template");
    let bar = ProgressBar::no_length().with_style(style).with_prefix(label.to_owned());
    loop {
        let now = progress.now();
        bar.set_length(now.expected);
        bar.set_position(now.answered);
        bar.set_message(format!("{:?}", now.phase).to_lowercase());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Whether the median round needed longer than this to serve 99 of 100 buyers, or did not serve that many.
fn misses_p99(side: &StrategyReport, max_ms: f64) -> bool {
    let p99_ms = |round: &RoundReport| {
        if round.unserved * 100 > round.buyers { f64::INFINITY } else { round.latency_ms.p99 }
    };
    buyers::stats::median(side.rounds.iter().map(p99_ms)) > max_ms
}
