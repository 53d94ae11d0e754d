//! `lock-sim`: runs the simulation with many seeds, and shows the events of one seed.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool for developers")]

use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context as _, ensure};
use clap::{Args, Parser, Subcommand};
use lock_sim::{Counts, Plan, Plant, Report, run};

const VIOLATIONS_PRINTED_PER_SEED: usize = 5;

/// Test the lock cluster in a deterministic simulation with fault injection.
///
/// Members crash, lose unflushed writes, pause and are partitioned. Messages are dropped, delayed or
/// duplicated; connections stall or drop large messages. Round trips take up to 300 ms, disks are slow,
/// clocks drift and clients crash.
///
/// Each run checks that the clients' history is linearizable, that a connected quorum makes progress, and
/// that the cluster recovers once the faults end.
#[derive(Debug, Parser)]
#[command(
    version,
    after_help = "\
Examples:
  lock-sim run                            Run seeds 1 to 100 with three members
  lock-sim run --seeds 1..5000 --nodes 5  Run 5,000 seeds with five members
  lock-sim replay --seed 42 --trace       Replay one seed, and print its events
  lock-sim run --plant expire-regardless  Verify that the checks detect a bug

Exits with 1 if a check fails, and prints the command to replay that seed.
A seed is reproducible only with the same flags and program version."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the simulation for a range of seeds
    Run {
        /// Range of seeds, inclusive
        #[arg(
            long,
            env = "LOCK_SIM_SEEDS",
            value_name = "FROM..TO",
            default_value = "1..100",
            value_parser = parse_seeds
        )]
        seeds: RangeInclusive<u64>,
        /// Number of seeds to run in parallel [default: one per core]
        #[arg(long, env = "LOCK_SIM_THREADS")]
        threads: Option<usize>,
        #[command(flatten)]
        plan_args: PlanArgs,
    },
    /// Run one seed twice, and check that the runs are identical
    Replay {
        /// Seed to replay
        #[arg(long, env = "LOCK_SIM_SEED")]
        seed: u64,
        /// Print a line for each event
        #[arg(long, env = "LOCK_SIM_TRACE", value_parser = clap::builder::FalseyValueParser::new())]
        trace: bool,
        #[command(flatten)]
        plan_args: PlanArgs,
    },
}

#[derive(Clone, Debug, Args)]
struct PlanArgs {
    /// Number of cluster members (1 to 7)
    #[arg(
        long,
        env = "LOCK_SIM_NODES",
        default_value_t = 3,
        value_parser = clap::value_parser!(u64).range(1..=7)
    )]
    nodes: u64,
    /// Number of clients (1 to 50), each with two concurrent acquisitions
    #[arg(
        long,
        env = "LOCK_SIM_CLIENTS",
        default_value_t = 4,
        value_parser = clap::value_parser!(u64).range(1..=50)
    )]
    clients: u64,
    /// Duration of fault injection, in simulated seconds
    #[arg(
        long,
        env = "LOCK_SIM_VIRTUAL_SECONDS",
        value_name = "SECONDS",
        default_value_t = 30,
        value_parser = clap::value_parser!(u64).range(1..=100_000)
    )]
    virtual_seconds: u64,
    /// Inject a known bug, to verify that the checks detect it
    #[arg(long, env = "LOCK_SIM_PLANT", value_name = "BUG")]
    plant: Option<Plant>,
}

impl PlanArgs {
    fn plan(&self, seed: u64) -> Plan {
        let Self { nodes, clients, virtual_seconds, plant } = *self;
        Plan { nodes, clients, virtual_seconds, plant, ..Plan::new(seed) }
    }
}

/// Parses `FROM..TO` or `FROM..=TO`, which are both inclusive, or a single seed.
fn parse_seeds(text: &str) -> anyhow::Result<RangeInclusive<u64>> {
    let parse_seed = |text: &str| text.parse::<u64>().context("a seed must be a non-negative integer");
    let (from, to) = text.split_once("..").unwrap_or((text, text));
    let from = parse_seed(from)?;
    let to = parse_seed(to.trim_start_matches('='))?;
    ensure!(from <= to, "the range {from}..{to} is empty");
    Ok(from..=to)
}

/// The combined results of all seeds.
#[derive(Default)]
struct Totals {
    failed_seeds: u64,
    counts: Counts,
}

impl Totals {
    fn add(&mut self, report: Report) {
        if !report.violations.is_empty() {
            self.failed_seeds += 1;
        }
        for (event, count) in report.counts {
            *self.counts.entry(event).or_default() += count;
        }
    }
}

fn main() -> ExitCode {
    match Cli::parse().command {
        Command::Run { seeds, threads, plan_args } => run_all(seeds, threads, &plan_args),
        Command::Replay { seed, trace, plan_args } => replay(seed, trace, &plan_args),
    }
}

/// Runs the seeds in parallel. Fails if any has a violation.
fn run_all(seeds: RangeInclusive<u64>, threads: Option<usize>, plan_args: &PlanArgs) -> ExitCode {
    let started_at = Instant::now();
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let next_seed = AtomicU64::new(*seeds.start());
    let totals = Mutex::new(Totals::default());

    std::thread::scope(|scope| {
        for _ in 0..threads.unwrap_or_else(cores).max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next_seed.fetch_add(1, Ordering::Relaxed);
                    if !seeds.contains(&seed) {
                        return;
                    }
                    let plan = plan_args.plan(seed);
                    let report = run(&plan);
                    print_violations(&plan, &report);
                    totals.lock().expect("no thread panics while it counts").add(report);
                }
            });
        }
    });

    let Totals { failed_seeds, counts } = totals.into_inner().expect("no thread panics while it counts");
    let runs = seeds.count();
    let seconds = started_at.elapsed().as_secs_f64();
    println!("{runs} seeds in {seconds:.1} s, {failed_seeds} with violations");
    println!("{}", format_counts(&counts));
    if failed_seeds == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs one seed twice. Fails if the runs differ or have a violation.
fn replay(seed: u64, trace: bool, plan_args: &PlanArgs) -> ExitCode {
    let plan = Plan { readable: trace, ..plan_args.plan(seed) };
    let report = run(&plan);
    for line in &report.lines {
        println!("{line}");
    }

    let rerun = run(&plan_args.plan(seed));
    let is_repeatable = report.hash == rerun.hash && report.events == rerun.events;
    println!("seed {seed}: {} events, hash {:016x}", report.events, report.hash);
    println!("{}", format_counts(&report.counts));
    if !is_repeatable {
        println!("NOT REPEATABLE: the second run had {} events, hash {:016x}", rerun.events, rerun.hash);
    }
    print_violations(&plan, &report);
    if is_repeatable && report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn format_counts(counts: &Counts) -> String {
    counts.iter().map(|(event, count)| format!("{count} {event}")).collect::<Vec<_>>().join(", ")
}

fn print_violations(plan: &Plan, report: &Report) {
    if report.violations.is_empty() {
        return;
    }
    println!("seed {}: {} violations", report.seed, report.violations.len());
    for violation in report.violations.iter().take(VIOLATIONS_PRINTED_PER_SEED) {
        println!("  {violation}");
    }
    println!("  replay with: {}", plan.replay_command());
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        testkit::check_flags(Cli::command());
    }
}
