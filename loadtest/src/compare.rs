//! `loadtest compare`: runs rounds of the experiments, and reports their sides next to each other.
//!
//! `rounds` runs one experiment, and `meter` shows the progress. When an experiment has ended, a terminal gets one line, and a
//! pipe gets its details. The table with the main result comes last. `scripted` runs a k6 script instead.

mod meter;
mod rounds;
mod scripted;

use anyhow::Context as _;
use buyers::{StrategyReport, judge};
use kit_output::{errln, out};
use service_kit::Machine;
use ticketing_types::plural;

use self::meter::Meter;
use self::rounds::Rounds;
use crate::cli::CompareArgs;
use crate::experiment::Experiment;
use crate::plans;
use crate::report::{self, Comparison, Profiles};
use crate::target::Target;

/// Runs the comparison, writes the reports, and returns the exit status.
pub async fn run(args: &CompareArgs) -> anyhow::Result<u8> {
    std::fs::create_dir_all(&args.out)
        .with_context(|| format!("cannot write reports to {}", args.out.display()))?;
    if let Some(script) = &args.script {
        return scripted::run(args, script).await;
    }
    let target = Target::open(&args.shop).await?;
    let profiles = Profiles::with_shop(target.profile().await);
    let (mut experiments, mut strategies, mut timelines) = (Vec::new(), Vec::new(), Vec::new());
    let rounds = args
        .experiments
        .iter()
        .map(|&it| plans::sides(it, args).len() as u64 * u64::from(plans::rounds(it, args)));
    let is_terminal = kit_output::stdout().is_terminal();
    let is_brief = is_terminal && !args.details;
    let meter = Meter::new(rounds.sum());
    for &experiment in &args.experiments {
        let rounds = Rounds { experiment, args, shop: &target.shop, meter: &meter };
        let (report, first_rounds) = rounds.run().await?;
        meter.print(&match (is_brief, is_terminal) {
            (true, _) => report::line(&report),
            (false, true) => report::details(&report) + "\n",
            (false, false) => report::experiment(&report) + "\n",
        });
        if experiment == Experiment::LastTickets {
            strategies = report.sides.iter().map(|side| side.result.clone()).collect();
            timelines = first_rounds;
        }
        experiments.push(report);
    }
    drop(meter);
    let comparison = Comparison {
        version: format!("{} ({} build)", env!("CARGO_PKG_VERSION"), profiles.loadtest),
        profiles,
        machine: Machine::describe(),
        settings: settings(args, &target.name),
        experiments,
        strategies,
        timelines,
    };
    let summary = report::summary(&comparison.experiments);
    if is_brief {
        let [_, page] = report::save(&comparison, &args.out)?;
        out!(
            "\n{}\nCharts: {}. For more figures, add --details.\n",
            summary.trim_start_matches('\n'),
            page.display()
        );
    } else {
        report::write(&comparison, &args.out)?;
        let Comparison { version, machine, profiles, .. } = &comparison;
        out!("{}", report::wrap(&format!("Version {version}, {machine}. {profiles}"), 0));
        out!("{}{summary}", report::wrap(&comparison.settings, 0));
    }
    Ok(exit_status(&comparison, args))
}

fn exit_status(comparison: &Comparison, args: &CompareArgs) -> u8 {
    let sides = |wanted: fn(Experiment) -> bool| {
        let experiments = comparison.experiments.iter().filter(move |experiment| wanted(experiment.name));
        experiments
            .flat_map(|experiment| &experiment.sides)
            .map(|side| side.result.clone())
            .collect::<Vec<_>>()
    };
    // The other experiments cause retries on purpose. Their latency counts only in a run without the last tickets.
    let timed = match &comparison.strategies {
        strategies if strategies.is_empty() => &sides(|name| !name.is_staged()),
        strategies => strategies,
    };
    let too_slow = args.max_p99_ms.is_some_and(|max_ms| timed.iter().any(|side| misses_p99(side, max_ms)));
    if too_slow {
        errln!("too slow: on at least one side, fewer than 99 of 100 buyers were served within --max-p99-ms");
    }
    judge::exit_status(&sides(|_| true), too_slow)
}

fn settings(args: &CompareArgs, target: &str) -> String {
    let rounds = args.experiments.iter().map(|&it| plans::rounds(it, args)).max().unwrap_or(1);
    let mut text = format!("{} of each side", plural(rounds, "round"));
    let staged = [
        (Experiment::PausedHolder, "1 of the paused holder"),
        (Experiment::LeaderFails, "1 of the failing leader"),
    ];
    let staged: Vec<_> =
        staged.iter().filter(|(it, _)| args.experiments.contains(it)).map(|(_, words)| *words).collect();
    if rounds > 1 && !staged.is_empty() {
        text += &format!(" ({})", staged.join(", "));
    }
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

/// Whether the median round needed longer than this to serve 99 of 100 buyers, or did not serve that many.
fn misses_p99(side: &StrategyReport, max_ms: f64) -> bool {
    !side.rounds.is_empty() && side.medians.served_within_ms.p99.is_none_or(|ms| ms > max_ms)
}
