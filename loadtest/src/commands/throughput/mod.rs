//! `loadtest throughput`: benchmarks a `last-ticket` binary, optionally against a second one.
//!
//! The binaries are measured in alternating rounds, so a machine slowdown affects both. Two processes of the
//! same binary can differ by a few percent, so each round of a comparison starts new ones. The clients use
//! only the public API, so older versions can be measured too.

mod measure;
mod ratio;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use buyers::stats::median;
use kit_output::{errln, outln};
use service_kit::{Machine, profile};
use ticketing_types::Strategy;

use self::measure::{Metric, Run};
use self::ratio::Ratio;
use crate::cli::ThroughputArgs;
use crate::report;
use crate::target::Target;

/// The exit status if any request got no response.
const EXIT_UNKNOWN: u8 = 2;

/// A binary under test, and its results so far.
struct Contender<'a> {
    name: &'static str,
    /// The `--against` binary, or `None` for the main shop.
    program: Option<&'a Path>,
    target: Target,
    profile: String,
    /// The peak over the shops of earlier rounds.
    peak_memory_mb: Option<f64>,
    metrics: BTreeMap<(Strategy, Metric), Vec<f64>>,
}

/// Runs the measurements, prints the medians, and returns the exit status.
pub async fn run(args: &ThroughputArgs) -> anyhow::Result<u8> {
    let mut contenders = vec![Contender::start("this", None, args).await?];
    if let Some(program) = &args.against {
        contenders.push(Contender::start("against", Some(program), args).await?);
    }
    for round in 0..args.rounds as usize {
        let order: Vec<_> = (0..contenders.len()).map(|turn| (round + turn) % contenders.len()).collect();
        if round > 0 && args.against.is_some() {
            for &at in &order {
                contenders[at].replace_shop(args).await?;
            }
        }
        for &strategy in args.strategies.iter().cycle().skip(round).take(args.strategies.len()) {
            for &at in &order {
                contenders[at].measure(args, strategy, round).await?;
            }
        }
    }
    outln!("{}\n{}", table(&args.strategies, &contenders), settings(args, &contenders[0].target).trim_end());
    outln!("{}", profiles(&contenders));
    let mut metrics = contenders.iter().flat_map(|contender| contender.metrics.keys());
    Ok(if metrics.any(|(_, metric)| *metric == Metric::Unanswered) { EXIT_UNKNOWN } else { 0 })
}

impl<'a> Contender<'a> {
    async fn start(
        name: &'static str,
        program: Option<&'a Path>,
        args: &ThroughputArgs,
    ) -> anyhow::Result<Self> {
        let target = open(program, args).await?;
        let profile = target.profile().await;
        Ok(Self { name, program, target, profile, peak_memory_mb: None, metrics: BTreeMap::new() })
    }

    /// Starts a new shop process. A `--target` shop keeps running.
    async fn replace_shop(&mut self, args: &ThroughputArgs) -> anyhow::Result<()> {
        self.peak_memory_mb = self.peak_memory_mb();
        self.target = open(self.program, args).await?;
        Ok(())
    }

    fn peak_memory_mb(&self) -> Option<f64> {
        self.target.peak_memory_mb().into_iter().chain(self.peak_memory_mb).reduce(f64::max)
    }

    async fn measure(
        &mut self,
        args: &ThroughputArgs,
        strategy: Strategy,
        round: usize,
    ) -> anyhow::Result<()> {
        for &measurement in &args.measure {
            let metrics = Run { shop: &self.target.shop, args, strategy }.measure(measurement).await?;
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

    /// Returns the median of the rounds. Errors are added up, because a median would hide them.
    fn result(&self, strategy: Strategy, metric: Metric) -> Option<f64> {
        let values = self.metrics.get(&(strategy, metric))?.iter().copied();
        Some(if metric.is_error() { values.sum() } else { median(values) })
    }
}

async fn open(program: Option<&Path>, args: &ThroughputArgs) -> anyhow::Result<Target> {
    match program {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        Some(program) => Target::start(&args.shop, program).await,
        None => Target::open(&args.shop).await,
    }
}

/// Formats the results, with one row per strategy and metric.
fn table(strategies: &[Strategy], contenders: &[Contender]) -> String {
    let names = contenders.iter().map(|contender| contender.name);
    let mut headers = vec!["", ""];
    headers.extend(names);
    if contenders.len() == 2 {
        headers.push("ratio");
    }
    let mut table = service_kit::table_of_numbers(headers, 2);
    let rows: BTreeSet<_> =
        contenders.iter().flat_map(|contender| contender.metrics.keys().copied()).collect();
    for &strategy in strategies {
        for &(_, metric) in rows.iter().filter(|row| row.0 == strategy) {
            let values: Vec<_> =
                contenders.iter().map(|contender| contender.result(strategy, metric)).collect();
            let ratio = match contenders {
                [this, against] if !metric.is_error() => {
                    let rounds =
                        this.metrics.get(&(strategy, metric)).zip(against.metrics.get(&(strategy, metric)));
                    rounds.and_then(|(this, against)| Ratio::of(this, against))
                }
                _ => ratio_of_totals(&values),
            };
            table.add_row(row(strategy.name(), &metric.name(), &values, metric.decimals(), ratio));
        }
    }
    let memory: Vec<_> = contenders.iter().map(Contender::peak_memory_mb).collect();
    table.add_row(row("", "peak memory, MB", &memory, 0, ratio_of_totals(&memory))).trim_fmt() + "\n"
}

fn ratio_of_totals(values: &[Option<f64>]) -> Option<Ratio> {
    let [Some(this), Some(against)] = *values else { return None };
    Ratio::of(&[this], &[against])
}

fn row(
    strategy: &str,
    metric: &str,
    values: &[Option<f64>],
    decimals: usize,
    ratio: Option<Ratio>,
) -> Vec<String> {
    let mut row = vec![strategy.to_owned(), metric.to_owned()];
    row.extend(
        values.iter().map(|value| value.map_or("–".to_owned(), |value| format!("{value:.decimals$}"))),
    );
    row.extend(ratio.map(|ratio| ratio.to_string()));
    row
}

fn settings(args: &ThroughputArgs, target: &Target) -> String {
    let charges = args.strategies.iter().map(|strategy| {
        format!("{} with {strategy}", args.charge_strategy.unwrap_or(strategy.default_charge_strategy()))
    });
    let text = format!(
        "{} clients, events: {}, medians of {} rounds. This: {}, charge strategy {}. {}.",
        args.clients,
        args.events,
        args.rounds,
        target.name,
        charges.collect::<Vec<_>>().join(", "),
        Machine::describe()
    );
    let ratio = " A ratio is the geometric mean of the rounds, ± its standard error.";
    report::wrap(&(text + if args.against.is_some() { ratio } else { "" }), 0)
}

fn profiles(contenders: &[Contender]) -> String {
    let shops: Vec<_> = contenders.iter().map(|it| format!("{} {}", it.name, it.profile)).collect();
    format!("Build profiles: {}, load test {}.", shops.join(", "), profile::NAME)
}
