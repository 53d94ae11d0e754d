//! `loadtest throughput`: purchases per second of a `last-ticket` program, and of a second one for comparison.
//!
//! The programs are measured in alternating rounds, so a machine that becomes slower affects both. The clients only use the
//! public API, so older versions can be measured as well.

mod measure;

use std::collections::{BTreeMap, BTreeSet};

use buyers::stats::median;
use kit_output::{errln, outln};
use service_kit::{Machine, profile};
use ticketing_types::Strategy;

use self::measure::{Figure, Run};
use crate::cli::ThroughputArgs;
use crate::target::Target;
use crate::{attack, report};

/// The exit status if requests got no answer.
const EXIT_UNKNOWN: u8 = 2;

/// A program, and its results so far.
struct Contender {
    name: &'static str,
    target: Target,
    profile: String,
    figures: BTreeMap<(Strategy, Figure), Vec<f64>>,
}

/// Measures, and prints the medians.
pub async fn run(args: &ThroughputArgs) -> anyhow::Result<u8> {
    let mut contenders = vec![Contender::new("this", Target::open(&args.shop).await?).await];
    if let Some(program) = &args.against {
        contenders.push(Contender::new("against", Target::start(&args.shop, program).await?).await);
    }
    for round in 0..args.rounds as usize {
        for &strategy in args.strategies.iter().cycle().skip(round).take(args.strategies.len()) {
            for turn in 0..contenders.len() {
                let at = (round + turn) % contenders.len();
                attack::until_ctrl_c(contenders[at].measure(args, strategy, round)).await?;
            }
        }
    }
    outln!("{}\n{}", table(&args.strategies, &contenders), settings(args, &contenders[0].target).trim_end());
    outln!("{}", profiles(&contenders));
    let mut figures = contenders.iter().flat_map(|contender| contender.figures.keys());
    Ok(if figures.any(|(_, figure)| *figure == Figure::Unanswered) { EXIT_UNKNOWN } else { 0 })
}

impl Contender {
    async fn new(name: &'static str, target: Target) -> Self {
        Self { name, profile: target.profile().await, target, figures: BTreeMap::new() }
    }

    async fn measure(
        &mut self,
        args: &ThroughputArgs,
        strategy: Strategy,
        round: usize,
    ) -> anyhow::Result<()> {
        for &measurement in &args.measure {
            let figures = Run { shop: &self.target.shop, args, strategy }.measure(measurement).await?;
            if let Some((figure, value)) = figures.first() {
                let (name, strategy) = (self.name, strategy.name());
                errln!(
                    "round {}/{} {name:<8} {strategy:<13} {value:7.1}  {}",
                    round + 1,
                    args.rounds,
                    figure.name()
                );
            }
            for (figure, value) in figures {
                self.figures.entry((strategy, figure)).or_default().push(value);
            }
        }
        Ok(())
    }

    /// Returns the median of the rounds. Errors are added up, because a median would hide them.
    fn result(&self, strategy: Strategy, figure: Figure) -> Option<f64> {
        let values = self.figures.get(&(strategy, figure))?.iter().copied();
        let is_error = matches!(figure, Figure::Unavailable | Figure::Unexpected | Figure::Unanswered);
        Some(if is_error { values.sum() } else { median(values) })
    }
}

/// Returns the table, with one line per strategy and figure.
fn table(strategies: &[Strategy], contenders: &[Contender]) -> String {
    let names = contenders.iter().map(|contender| contender.name);
    let heads = ["", ""].into_iter().chain(names).chain((contenders.len() == 2).then_some("ratio"));
    let mut table = service_kit::table_of_numbers(heads, 2);
    let rows: BTreeSet<_> =
        contenders.iter().flat_map(|contender| contender.figures.keys().copied()).collect();
    for &strategy in strategies {
        for &(_, figure) in rows.iter().filter(|row| row.0 == strategy) {
            let values: Vec<_> =
                contenders.iter().map(|contender| contender.result(strategy, figure)).collect();
            table.add_row(row(strategy.name(), &figure.name(), &values, figure.decimals()));
        }
    }
    let memory: Vec<_> = contenders.iter().map(|contender| contender.target.peak_memory_mb()).collect();
    table.add_row(row("", "peak memory, MB", &memory, 0)).trim_fmt() + "\n"
}

fn row(strategy: &str, figure: &str, values: &[Option<f64>], decimals: usize) -> Vec<String> {
    let mut row = vec![strategy.to_owned(), figure.to_owned()];
    row.extend(
        values.iter().map(|value| value.map_or("–".to_owned(), |value| format!("{value:.decimals$}"))),
    );
    if let [Some(this), Some(against)] = *values
        && against > 0.0
    {
        row.push(format!("{:.2} ×", this / against));
    }
    row
}

fn settings(args: &ThroughputArgs, target: &Target) -> String {
    let money = args.strategies.iter().map(|strategy| {
        format!("{} with {strategy}", args.charge_strategy.unwrap_or(strategy.default_charge_strategy()))
    });
    let text = format!(
        "{} clients, events: {}, medians of {} rounds. This: {}, charge strategy {}. {}.",
        args.clients,
        args.events,
        args.rounds,
        target.name,
        money.collect::<Vec<_>>().join(", "),
        Machine::describe()
    );
    report::wrap(&text, 0)
}

fn profiles(contenders: &[Contender]) -> String {
    let shops: Vec<_> = contenders.iter().map(|it| format!("{} {}", it.name, it.profile)).collect();
    format!("Build profiles: {}, load test {}.", shops.join(", "), profile::NAME)
}
