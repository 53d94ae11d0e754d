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

use std::path::Path;

use anyhow::Context as _;
use buyers::judge::EXIT_INCOMPLETE;
use kit_output::{errln, out};
use service_kit::Machine;
use ticketing_types::plural;

use self::progress_meter::ProgressMeter;
use self::rounds::Rounds;
#[cfg(test)]
pub(crate) use self::rounds::judge_experiment;
use crate::cli::CompareArgs;
use crate::experiment::Experiment;
use crate::explain::comparison::suggestion::cost_command;
use crate::explain::conclusion::Conclusion;
use crate::measurements::build_profiles::Profiles;
use crate::measurements::comparison::Comparison;
use crate::measurements::experiment_report::ExperimentReport;
use crate::measurements::surroundings::Surroundings;
use crate::measurements::timeline::Timeline;
use crate::plan::round_plans;
use crate::report::last_complete::LastComplete;
use crate::report::reserved_files::ReservedFiles;
use crate::report::{self, Colors};
use crate::target::Target;

/// Runs the comparison, writes the reports, and returns the exit status.
pub async fn run(args: &CompareArgs) -> anyhow::Result<u8> {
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
    let mut reserved = ReservedFiles::reserve(files, EXIT_INCOMPLETE)?;
    let conclusion = match &args.script {
        Some(script) => scripted::compare(args, script, &mut reserved).await,
        None => compare(args, &mut reserved).await,
    };
    let conclusion = reserved.record_error(conclusion)?;
    last_complete.replace_with(conclusion.verdict);
    Ok(conclusion.status())
}

/// Runs the experiments, evaluates them, and writes the reports to the `reserved` files.
async fn compare(args: &CompareArgs, reserved: &mut ReservedFiles) -> anyhow::Result<Conclusion> {
    let target = Target::open(&args.shop).await?;
    let profiles = Profiles::with_shop(target.profile().await);
    let shows_details = args.details || !kit_output::stdout().is_terminal();
    let mut surroundings = Surroundings::default();
    let run = run_experiments(args, &target, shows_details);
    let (experiments, timelines) = super::health_probe::watch(&target, &mut surroundings, run).await?;

    let comparison = Comparison {
        version: format!("{} ({} build)", env!("CARGO_PKG_VERSION"), profiles.loadtest),
        profiles,
        machine: Machine::describe(),
        shop: target.name.clone(),
        settings: describe_settings(args, &target.name),
        surroundings,
        experiments,
        timelines,
    };
    let command_line = args.command_line().with_reports_in(&args.out);
    let conclusion = comparison.conclude(args.max_p99_ms, &command_line);

    target.close(conclusion.verdict).await;
    let contents = report::contents(&comparison, &conclusion, &cost_command(args))?;
    let write_result = reserved.write(&conclusion, contents.map(Some));
    if write_result.is_err() {
        // The reports could not be written, so print the results rather than lose minutes of work.
        out!("{}{}", conclusion.explanation_text(), report::summary(&comparison.experiments));
    }
    write_result?;
    print_summary(&comparison, &conclusion, &args.out, shows_details);
    Ok(conclusion)
}

/// Runs the selected experiments. Returns their reports and the first-round timelines of `LastTickets`.
async fn run_experiments(
    args: &CompareArgs,
    target: &Target,
    shows_details: bool,
) -> anyhow::Result<(Vec<ExperimentReport>, Vec<Timeline>)> {
    let mut experiments = Vec::new();
    let mut timelines = Vec::new();
    let mut total_rounds = 0;
    for &experiment in &args.experiments {
        let sides = round_plans::sides(experiment, args).len() as u64;
        total_rounds += sides * u64::from(round_plans::rounds(experiment, args));
    }
    let meter = ProgressMeter::new(total_rounds);

    for &experiment in &args.experiments {
        let rounds = Rounds { experiment, args, shop: &target.shop, meter: &meter };
        let (report, first_round_timelines) = rounds.run().await?;
        if shows_details {
            let speeds = if experiment == Experiment::LastTickets { &report.sides[..] } else { &[] };
            let cost_note = report::cost_note(speeds, &cost_command(args));
            meter.print(&format!("{}{cost_note}\n", report::experiment(&report)));
        }
        if experiment == Experiment::LastTickets {
            timelines = first_round_timelines;
        }
        experiments.push(report);
    }
    Ok((experiments, timelines))
}

fn print_summary(comparison: &Comparison, conclusion: &Conclusion, folder: &Path, shows_details: bool) {
    if shows_details {
        for file in report::files(folder) {
            errln!("wrote {}", report::host_path(&file.path).display());
        }
        let Comparison { version, machine, profiles, settings, .. } = comparison;
        out!("{}", report::wrap(&format!("Version {version}, {machine}. {profiles}"), 0));
        out!("{}\n", report::wrap(settings, 0));
    }
    out!("{}", report::terminal_summary(comparison, conclusion, folder, shows_details, Colors::of_stdout()));
}

/// Describes the number and size of the rounds in a few sentences. `target` is the shop's name.
fn describe_settings(args: &CompareArgs, target: &str) -> String {
    // `traffic` runs once per arrival rate, and is described separately.
    let except_traffic = args.experiments.iter().filter(|experiment| **experiment != Experiment::Traffic);
    let rounds = except_traffic.map(|&experiment| round_plans::rounds(experiment, args)).max().unwrap_or(1);

    let mut text = describe_rounds(args, rounds);
    text += &format!(", seed {}, {target}", args.seed);
    if args.experiments.contains(&Experiment::LastTickets) {
        let events =
            if args.events > 1 { format!("each of {} events", args.events) } else { "one event".to_owned() };
        text += &format!(
            ". The last tickets: {} for {} of {events}",
            plural(args.buyers, "buyer"),
            plural(args.capacity, "seat")
        );
    }
    if args.widen_ms > 0 {
        text += &format!(", {} ms of delay between read and write", args.widen_ms);
    }
    if let Some(key) = args.payment_key {
        text += &format!(", payment keys: {key}");
    }

    text + if rounds > 1 { ". Counts are lowest–highest, times and speeds are medians." } else { "." }
}

/// Says that each side ran `rounds` rounds, and names the experiments that are exceptions.
fn describe_rounds(args: &CompareArgs, rounds: u32) -> String {
    let mut text = format!("{} of each side", plural(rounds, "round"));
    let mut single_round_notes = Vec::new();
    if args.experiments.contains(&Experiment::PausedHolder) {
        single_round_notes.push("1 of the paused holder");
    }
    if args.experiments.contains(&Experiment::LeaderFails) {
        single_round_notes.push("1 of the failing leader");
    }
    if rounds > 1 && !single_round_notes.is_empty() {
        text += &format!(" ({})", single_round_notes.join(", "));
    }
    if args.experiments.contains(&Experiment::Traffic) {
        text +=
            if args.experiments.len() == 1 { " at each rate" } else { ", and 1 at each rate of the traffic" };
    }
    text
}
