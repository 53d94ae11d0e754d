//! `loadtest compare`: runs the experiments, and compares the *sides* of each: variants that differ in one
//! setting, such as the lock strategy.
//!
//! `rounds` runs an experiment's sides (`rounds_by_rate` for `traffic`). With `--details` or redirected
//! output, each experiment's details are printed as it finishes. The final summary has an explanation, a
//! table and the result. `scripted` runs a k6 script instead of the experiments.

mod progress_meter;
mod rounds;
mod rounds_by_rate;
mod scripted;

use anyhow::Context as _;
use buyers::Verdict;
use buyers::judge::Part;
use kit_output::errln;
use service_kit::machine::Machine;

use self::progress_meter::ProgressMeter;
use self::rounds::Rounds;
pub(crate) use self::rounds::judge_experiment;
use super::load_test::LoadTest;
use super::results::{Figures, Results};
use super::signals::Signals;
use crate::cli::CompareArgs;
use crate::experiment::{Experiment, Method};
use crate::explain::comparison::suggestion::cost_command;
use crate::measurements::comparison::Comparison;
use crate::measurements::conditions::Conditions;
use crate::measurements::experiment_report::ExperimentReport;
use crate::measurements::threshold;
use crate::measurements::timeline::Timeline;
use crate::plan::round_plans;
use crate::report;
use crate::report::last_complete::LastComplete;

/// Runs the comparison, and returns the exit status. An error means that the command was rejected.
pub async fn run(args: &CompareArgs) -> anyhow::Result<u8> {
    let signals = Signals::watch().context("cannot watch for signals")?;
    if args.script.is_none() {
        for warning in args.check_unused_flags()? {
            errln!("loadtest: {warning}");
        }
    }

    std::fs::create_dir_all(&args.out)
        .with_context(|| format!("cannot write reports to {}", args.out.display()))?;
    let files = match &args.script {
        Some(script) => vec![scripted::report_file(args, script)?],
        None => report::files(&args.out).into(),
    };
    let last_complete = LastComplete::keep(&files)?;
    let mut test = LoadTest::begin(signals, files, args.strict)?;
    test.last_complete = last_complete;

    let results = match &args.script {
        Some(script) => scripted::send(&mut test, args, script).await,
        None => send(&mut test, args).await,
    };
    Ok(test.finish(results).await)
}

/// Runs the selected experiments.
async fn send<'a>(test: &mut LoadTest, args: &'a CompareArgs) -> anyhow::Result<Results<'a>> {
    let mut experiments = Vec::new();
    let mut timelines = Vec::new();
    let mut sides = Vec::new();
    let conditions = test.send(async |venue| {
        let shop = &venue.open(&args.shop).await?;
        let rounds_of =
            |&it| round_plans::sides(it, args).len() as u64 * u64::from(round_plans::rounds(it, args));
        let meter = &ProgressMeter::new(args.experiments.iter().map(rounds_of).sum());
        for &experiment in &args.experiments {
            let (report, first_round_timelines) =
                Rounds { experiment, args, shop, meter }.run(&mut sides).await?;
            if args.details || !kit_output::stdout().is_terminal() {
                let speeds = if experiment == Experiment::LastTickets { &report.sides[..] } else { &[] };
                let cost_note = report::cost_note(speeds, &cost_command(args));
                meter.print(&format!("{}{cost_note}\n", report::experiment(&report)));
            }
            if experiment == Experiment::LastTickets {
                timelines = first_round_timelines;
            }
            experiments.push(report);
        }
        Ok(())
    });
    let conditions = conditions.await?;

    // After a signal, the finished bursts of the current experiment count too.
    if let Some(&current) = args.experiments.get(experiments.len())
        && current.method() == Method::Burst
        && sides.iter().any(|side| !side.rounds.is_empty())
    {
        experiments.push(judge_experiment(current, args, sides.into_iter().map(Into::into).collect(), None));
    }
    Ok(results(args, conditions, experiments, timelines))
}

pub(crate) fn results(
    args: &CompareArgs,
    conditions: Conditions,
    experiments: Vec<ExperimentReport>,
    timelines: Vec<Timeline>,
) -> Results<'_> {
    // The reports list the thresholds first.
    let mut thresholds = threshold::compare::of_experiments(args, &experiments);
    let parts = experiments.iter().map(|report| Part {
        experiment: Some(report.name.name()),
        sides: report.sides.clone(),
        thresholds: std::mem::take(&mut thresholds),
        is_named: if report.name.compares_strategies() {
            args.given.named_strategies
        } else {
            // An experiment that is skipped altogether lacks something else, such as fault injection.
            report.has_chosen_sides && report.verdict != Verdict::Skipped
        },
    });
    let parts = parts.collect();

    let comparison = Box::new(Comparison {
        version: format!("{} ({} build)", env!("CARGO_PKG_VERSION"), conditions.profiles.loadtest),
        machine: Machine::describe(),
        settings: round_plans::describe_settings(args, &conditions.shop),
        conditions: conditions.clone(),
        experiments,
        timelines,
    });
    Results { parts, conditions, figures: Figures::Experiments { args, comparison } }
}
