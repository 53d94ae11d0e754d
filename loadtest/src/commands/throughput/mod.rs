//! `loadtest throughput`: benchmarks a `last-ticket` binary, optionally against a second one.
//!
//! The binaries are measured in alternating rounds, so a machine slowdown affects both. Two processes of the
//! same binary can differ by a few percent, so each round of a comparison starts new ones. The clients use
//! only the public API, which both binaries have.

mod measure;
mod ratio;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use buyers::Verdict;
use buyers::stats::median;
use kit_output::{errln, outln};
use service_kit::machine::Machine;
use service_kit::profile;
use ticketing_types::Strategy;

use self::measure::{Benchmark, Metric};
use self::ratio::Ratio;
use crate::cli::ThroughputArgs;
use crate::report;
use crate::target::Target;

/// The exit status if any request got no response that could be read.
const EXIT_UNKNOWN: u8 = 2;

/// A binary under test, and its results so far.
struct Contender<'a> {
    /// The column heading: "this" for the main shop, or "against".
    name: &'static str,
    /// The `--against` binary, or `None` for the main shop.
    program: Option<&'a Path>,
    target: Target,
    /// The shop's build profile, such as `release`.
    profile: String,
    /// The peak over the shop processes that have been replaced.
    earlier_peak_memory_mb: Option<f64>,
    /// The values of each metric, in round order.
    metrics: BTreeMap<(Strategy, Metric), Vec<f64>>,
}

/// Runs the measurements, prints the medians, and returns the exit status.
pub async fn run(args: &ThroughputArgs) -> anyhow::Result<u8> {
    let mut contenders = vec![Contender::start("this", None, args).await?];
    if let Some(program) = &args.against {
        contenders.push(Contender::start("against", Some(program), args).await?);
    }

    for round in 0..args.rounds as usize {
        // Rotate the order of the binaries and of the strategies, so that none is always measured first.
        let order: Vec<_> = (0..contenders.len()).map(|offset| (round + offset) % contenders.len()).collect();
        if round > 0 && args.against.is_some() {
            for &index in &order {
                contenders[index].replace_shop(args).await?;
            }
        }
        for &strategy in args.strategies.iter().cycle().skip(round).take(args.strategies.len()) {
            for &index in &order {
                contenders[index].measure(args, strategy, round).await?;
            }
        }
    }

    outln!(
        "{}\n{}",
        table(&args.strategies, &contenders),
        describe_settings(args, &contenders[0].target).trim_end()
    );
    outln!("{}", describe_profiles(&contenders));

    let mut metrics = contenders.iter().flat_map(|contender| contender.metrics.keys());
    let has_unknown_outcome = metrics.any(|(_, metric)| metric.has_unknown_outcome());
    for contender in contenders {
        contender.target.close(if has_unknown_outcome { Verdict::Unknown } else { Verdict::Pass }).await;
    }
    Ok(if has_unknown_outcome { EXIT_UNKNOWN } else { 0 })
}

impl<'a> Contender<'a> {
    async fn start(
        name: &'static str,
        program: Option<&'a Path>,
        args: &ThroughputArgs,
    ) -> anyhow::Result<Self> {
        let target = open(program, args).await?;
        let profile = target.profile().await;
        Ok(Self { name, program, target, profile, earlier_peak_memory_mb: None, metrics: BTreeMap::new() })
    }

    /// Starts a new shop process. A `--target` shop keeps running.
    async fn replace_shop(&mut self, args: &ThroughputArgs) -> anyhow::Result<()> {
        self.earlier_peak_memory_mb = self.peak_memory_mb();
        let new_target = open(self.program, args).await?;
        std::mem::replace(&mut self.target, new_target).close(Verdict::Pass).await;
        Ok(())
    }

    /// Returns the peak over the current shop process and all earlier ones.
    fn peak_memory_mb(&self) -> Option<f64> {
        self.target.peak_memory_mb().into_iter().chain(self.earlier_peak_memory_mb).reduce(f64::max)
    }

    /// Runs the selected measurements once, and logs the main metric of each. `round` counts from 0.
    async fn measure(
        &mut self,
        args: &ThroughputArgs,
        strategy: Strategy,
        round: usize,
    ) -> anyhow::Result<()> {
        for &measurement in &args.measure {
            let metrics = Benchmark { shop: &self.target.shop, args, strategy }.measure(measurement).await?;
            if let Some((metric, value)) = metrics.first() {
                let name = self.name;
                let strategy = strategy.name();
                errln!(
                    "round {}/{} {name:<8} {strategy:<13} {value:7.1}  {}",
                    round + 1,
                    args.rounds,
                    metric.name()
                );
            }
            for (metric, value) in metrics {
                self.metrics.entry((strategy, metric)).or_default().push(value);
            }
        }
        Ok(())
    }

    /// Formats the lowest and the highest of several rounds.
    fn range(&self, strategy: Strategy, metric: Metric) -> Option<String> {
        let values = self.metrics.get(&(strategy, metric)).filter(|it| it.len() > 1 && !metric.is_error())?;
        let low = values.iter().copied().fold(f64::INFINITY, f64::min);
        Some(format!("{low:.0$}–{1:.0$}", metric.decimals(), values.iter().copied().fold(low, f64::max)))
    }

    /// Returns the median of the rounds. Errors are added up, because a median would hide them.
    fn result(&self, strategy: Strategy, metric: Metric) -> Option<f64> {
        let values = self.metrics.get(&(strategy, metric))?.iter().copied();
        Some(if metric.is_error() { values.sum() } else { median(values) })
    }
}

/// Starts `program`, or else opens the shop that the flags select.
async fn open(program: Option<&Path>, args: &ThroughputArgs) -> anyhow::Result<Target> {
    match program {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        Some(program) => Target::start(&args.shop, program).await,
        None => Target::open(&args.shop).await,
    }
}

/// Formats the results, with one row per strategy and metric.
fn table(strategies: &[Strategy], contenders: &[Contender]) -> String {
    let headers = match contenders {
        [main, baseline] => vec!["", "", main.name, baseline.name, "ratio"],
        _ => vec!["", "", "median", "range"],
    };
    let text_columns = 2;
    let mut table = kit_text::table_of_numbers(headers, text_columns);

    let rows: BTreeSet<_> =
        contenders.iter().flat_map(|contender| contender.metrics.keys().copied()).collect();
    for &strategy in strategies {
        for &(_, metric) in rows.iter().filter(|(row_strategy, _)| *row_strategy == strategy) {
            let values: Vec<_> =
                contenders.iter().map(|contender| contender.result(strategy, metric)).collect();
            let ratio = if metric.is_error() {
                ratio_of_totals(&values)
            } else {
                ratio_by_round(contenders, strategy, metric)
            };
            let mut row = row(strategy.name(), &metric.name(), &values, metric.decimals(), ratio);
            if let [only] = contenders {
                row.extend(only.range(strategy, metric));
            }
            table.add_row(row);
        }
    }

    let memory: Vec<_> = contenders.iter().map(Contender::peak_memory_mb).collect();
    table.add_row(row("", "peak memory, MB", &memory, 0, ratio_of_totals(&memory)));
    table.trim_fmt() + "\n"
}

/// Compares a metric round by round. Returns `None` unless two binaries have measured it.
fn ratio_by_round(contenders: &[Contender], strategy: Strategy, metric: Metric) -> Option<Ratio> {
    let [main, baseline] = contenders else { return None };
    let key = (strategy, metric);
    Ratio::from_rounds(main.metrics.get(&key)?, baseline.metrics.get(&key)?)
}

/// Compares one overall value per binary. Returns `None` unless there are two.
fn ratio_of_totals(values: &[Option<f64>]) -> Option<Ratio> {
    let [Some(main), Some(baseline)] = *values else { return None };
    Ratio::from_rounds(&[main], &[baseline])
}

fn row(
    strategy: &str,
    metric: &str,
    values: &[Option<f64>],
    decimals: usize,
    ratio: Option<Ratio>,
) -> Vec<String> {
    let mut row = vec![strategy.to_owned(), metric.to_owned()];
    for value in values {
        row.push(match value {
            Some(value) => format!("{value:.decimals$}"),
            None => "–".to_owned(),
        });
    }
    row.extend(ratio.map(|ratio| ratio.to_string()));
    row
}

fn describe_settings(args: &ThroughputArgs, target: &Target) -> String {
    let charges = args.strategies.iter().map(|strategy| {
        format!("{} with {strategy}", args.charge_strategy.unwrap_or(strategy.default_charge_strategy()))
    });
    let mut text = format!(
        "{} clients, events: {}, medians of {} rounds. This: {}, charge strategy {}. {}.",
        args.clients,
        args.events,
        args.rounds,
        target.name,
        charges.collect::<Vec<_>>().join(", "),
        Machine::describe()
    );
    if args.against.is_some() {
        text += " A ratio is the geometric mean of the rounds, ± its standard error.";
    }
    report::wrap(&text, 0)
}

fn describe_profiles(contenders: &[Contender]) -> String {
    let shops: Vec<_> =
        contenders.iter().map(|contender| format!("{} {}", contender.name, contender.profile)).collect();
    format!("Build profiles: {}, load test {}.", shops.join(", "), profile::NAME)
}
