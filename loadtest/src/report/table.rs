//! The comparison as text that fits a terminal with 100 columns.

use buyers::stats::median;
use buyers::{LockPrice, RoundReport, StrategyReport, StrategyVerdict};
use ticketing_types::Strategy;

use super::ExperimentReport;
use crate::experiment::Experiment;

/// The width of the terminal.
const WIDTH: usize = 100;

/// A column of counts: its head, its width, and its number in a round.
type Count = (&'static str, usize, fn(&RoundReport) -> i64);

const COUNTS: [Count; 6] = [
    ("sold", 9, |round| round.sold),
    ("oversold", 9, |round| round.oversold),
    ("charged twice", 14, |round| {
        round.double_charged + round.storm.as_ref().map_or(0, |storm| storm.double_charged)
    }),
    ("\"sold out\"", 11, |round| round.sold_out),
    ("503", 8, |round| round.unavailable),
    ("unserved", 9, |round| round.unserved),
];

/// Returns the title of an experiment, what differs between its sides, and their results.
pub fn experiment(report: &ExperimentReport) -> String {
    let sides: Vec<_> = report.sides.iter().map(|side| (side.setting, &side.result)).collect();
    let results = match report.name {
        Experiment::LastTickets => {
            table(&report.sides.iter().map(|side| side.result.clone()).collect::<Vec<_>>())
        }
        Experiment::DoubleClick | Experiment::DeliveredTwice => counts("lock", &sides),
        Experiment::LostReply => counts("payment key", &sides),
    };
    format!("{}\n{}\n{results}", report.name.title(), wrap(&report.description(), 0))
}

/// Returns the counts of each strategy, the reasons of the verdicts, and the speeds.
pub fn table(strategies: &[StrategyReport]) -> String {
    let sides: Vec<_> = strategies.iter().map(|report| (report.name.name(), report)).collect();
    format!("{}\n{}{}", counts("strategy", &sides), speeds(strategies), ratios(strategies))
}

fn counts(setting: &str, sides: &[(&str, &StrategyReport)]) -> String {
    let heads = COUNTS.map(|(head, width, _)| format!(" {head:>width$}")).concat();
    let mut text = format!("{:<19}  {setting:<13}{heads}\n{}\n", "verdict", "─".repeat(WIDTH));
    let mut reasons = String::new();
    for (name, report) in sides {
        let start = format!("{:<19}  {name:<13}", report.verdict.name());
        if report.verdict == StrategyVerdict::Skipped {
            text += &wrap(&format!("{start}  {}", report.reason), 36);
            continue;
        }
        let cells = COUNTS.map(|(_, width, of)| format!(" {:>width$}", range(&report.rounds, of)));
        text += &format!("{start}{}\n", cells.concat());
        reasons += &wrap(&format!("{name}: {}", report.reason), 2);
    }
    format!("{text}\n{reasons}")
}

fn range(rounds: &[RoundReport], of: fn(&RoundReport) -> i64) -> String {
    let values = || rounds.iter().map(of);
    match (values().min().unwrap_or(0), values().max().unwrap_or(0)) {
        (min, max) if min == max => min.to_string(),
        (min, max) => format!("{min}–{max}"),
    }
}

fn speeds(strategies: &[StrategyReport]) -> String {
    let line = |[strategy, served, grants, wait, hold, release]: [&str; 6]| {
        format!("{strategy:<13} {served:>16} {grants:>36} {wait:>9} {hold:>9} {release:>12}\n")
    };
    let grants = "inventory's lock: grants per sale";
    let mut text = line(["strategy", "buyers served/s", grants, "wait, ms", "hold, ms", "release, ms"]);
    text += &format!("{}\n", "─".repeat(WIDTH));
    for report in strategies.iter().filter(|report| report.verdict != StrategyVerdict::Skipped) {
        let price = |of: fn(&LockPrice) -> f64| match report.medians.lock_price.as_ref().map(of) {
            Some(ms) if ms >= 100.0 => format!("{ms:.0}"),
            Some(ms) => format!("{ms:.1}"),
            None => "–".to_owned(),
        };
        let grants = report.rounds.iter().filter_map(|round| round.grants_per_sale.get("inventory"));
        let grants: Vec<f64> = grants.copied().collect();
        let grants = if grants.is_empty() { "–".to_owned() } else { format!("{:.2}", median(grants)) };
        text += &line([
            report.name.name(),
            &format!("{:.0}", report.medians.purchases_per_s),
            &grants,
            &price(|price| price.waiting),
            &price(|price| price.holding),
            &price(|price| price.releasing),
        ]);
    }
    text
}

/// Compares the buyers per second of `raft` with those of the other strategies that keep their promises.
fn ratios(strategies: &[StrategyReport]) -> String {
    let speed = |report: &StrategyReport| report.medians.purchases_per_s;
    let Some(raft) = strategies.iter().find(|r| r.name == Strategy::Raft && speed(r) > 0.0) else {
        return String::new();
    };
    let others = strategies.iter().filter(|r| r.name != raft.name && r.name.promises() && speed(r) > 0.0);
    let ratios: Vec<_> = others.map(|r| format!("{:.2} × {}", speed(raft) / speed(r), r.name)).collect();
    if ratios.is_empty() {
        return String::new();
    }
    wrap(&format!("raft serves as many buyers per second as {}", ratios.join(", ")), 2)
}

/// Breaks a text between words, and indents all lines except the first.
pub fn wrap(text: &str, indent: usize) -> String {
    let mut wrapped = String::new();
    let mut column = 0;
    for word in text.split(' ') {
        let width = word.chars().count();
        if column > indent && column + 1 + width > WIDTH {
            wrapped += &format!("\n{}", " ".repeat(indent));
            column = indent;
        } else if column > 0 {
            wrapped.push(' ');
            column += 1;
        }
        wrapped += word;
        column += width;
    }
    wrapped + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(name: Strategy, purchases_per_s: f64) -> StrategyReport {
        let reason =
            "oversold in 10 of 10 rounds (median 900), and some more words that do not fit one line of text";
        let medians = buyers::Medians {
            purchases_per_s,
            lock_price: Some(buyers::LockPrice { waiting: 1234.4, holding: 12.34, releasing: 0.81 }),
            ..buyers::Medians::default()
        };
        let verdict = StrategyVerdict::RaceNotReproduced;
        StrategyReport { verdict, medians, ..StrategyReport::skipped(name, reason) }
    }

    #[test]
    fn the_table_fits_100_columns_and_puts_the_verdict_first() {
        let why = "this shop has no Redis server: start it with --redis-url redis://127.0.0.1:6379, or leave it out";
        let strategies =
            [report(Strategy::RaftUnfenced, 12345.0), StrategyReport::skipped(Strategy::Raft, why)];
        let table = table(&strategies);
        assert!(table.lines().all(|line| line.chars().count() <= WIDTH), "{table}");
        assert!(table.contains("\nrace not reproduced  raft-unfenced         0 "), "{table}");
        assert!(table.contains(" 1234      12.3          0.8\n"), "{table}");
        assert!(table.contains("\nskipped              raft           this shop has no Redis"), "{table}");
    }

    #[test]
    fn raft_is_compared_with_the_strategies_that_keep_their_promises() {
        let speeds = [(Strategy::None, 1.0), (Strategy::Raft, 300.0), (Strategy::Atomic, 400.0)];
        let table = table(&speeds.map(|(name, speed)| report(name, speed)));
        assert!(table.ends_with("\nraft serves as many buyers per second as 0.75 × atomic\n"), "{table}");
    }
}
