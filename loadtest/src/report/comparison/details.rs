//! Formats an experiment's detailed results for an 80-column terminal.

use buyers::stats::median;
use buyers::{LockPrice, RoundReport, StrategyReport, StrategyVerdict};
use service_kit::table_of_numbers;
use ticketing_types::Strategy;

use super::cells::refused;
use crate::evaluation::comparison::damage::range;
use crate::evaluation::conclusion::State;
use crate::experiment::Experiment;
use crate::measurements::comparison::ExperimentReport;
use crate::report::wrap::wrap;

/// A count column: its header and accessor.
type Count = (&'static str, fn(&RoundReport) -> i64);

/// How many of the leading `COUNTS` come from the audit.
const AUDITED: usize = 3;

const COUNTS: [Count; 6] = [
    ("sold", |round| round.sold),
    ("oversold", |round| round.oversold),
    ("extra\ncharges", |round| {
        round.double_charged + round.storm.as_ref().map_or(0, |storm| storm.double_charged)
    }),
    ("\"sold\nout\"", |round| round.sold_out),
    ("503", |round| round.unavailable),
    ("not\nserved", |round| round.unserved),
];

/// Returns the title of an experiment, what differs between its sides, and their results.
pub fn experiment(report: &ExperimentReport) -> String {
    let sides: Vec<_> = report.sides.iter().map(|side| (side.setting, &side.result)).collect();
    let mut results = match report.name {
        Experiment::LastTickets => {
            table(&report.sides.iter().map(|side| side.result.clone()).collect::<Vec<_>>())
        }
        Experiment::LostReply => counts("payment key", &sides),
        _ => counts("lock", &sides),
    };
    if let Some((seconds, election)) = report.longest_pause_s().zip(report.election()) {
        results += &wrap(&format!("longest pause: {seconds:.1} s; {election}"), 2);
    }
    if let Some(lock) = report.surviving_lock() {
        results += &wrap(&format!("held lock: {lock}"), 2);
    }
    format!("{}\n{}{results}", report.name.title(), wrap(&report.description(), 0))
}

/// Formats each strategy's counts, verdict reasons, throughput and timings.
pub fn table(strategies: &[StrategyReport]) -> String {
    let sides: Vec<_> = strategies.iter().map(|report| (report.name.name(), report)).collect();
    format!("{}\n{}{}", counts("strategy", &sides), speeds(strategies), ratios(strategies))
}

/// Formats a sale's counts, throughput and timings.
pub(crate) fn audit_of_sale(audit: &StrategyReport) -> String {
    format!("{}\n{}", counts("strategy", &[(audit.name.name(), audit)]), speeds(std::slice::from_ref(audit)))
}

fn counts(setting: &str, sides: &[(&str, &StrategyReport)]) -> String {
    let headers = ["verdict", setting].into_iter().chain(COUNTS.map(|(header, _)| header)).map(two_lines);
    let mut table = table_of_numbers(headers, 2);
    let mut reasons = String::new();
    for (name, report) in sides {
        let mut row = vec![State::from(report.verdict).name().to_owned(), name.to_string()];
        if report.verdict != StrategyVerdict::Skipped {
            let is_counted = report.rounds.iter().all(RoundReport::is_counted);
            row.extend(COUNTS.iter().enumerate().map(|(at, (_, of))| {
                if at < AUDITED && !is_counted { "?".to_owned() } else { range(report.rounds.iter().map(of)) }
            }));
        }
        table.add_row(row);
        if report.verdict != StrategyVerdict::Pass || report.rounds.iter().any(|round| round.unserved > 0) {
            reasons += &wrap(&format!("{name}: {}", report.reason), 2);
        }
    }
    format!("{}\n{reasons}", table.trim_fmt())
}

/// Bottom-aligns a one-line header in the two-line header row.
fn two_lines(header: &str) -> String {
    if header.contains('\n') { header.to_owned() } else { format!("\n{header}") }
}

fn speeds(strategies: &[StrategyReport]) -> String {
    let headers = [
        "inventory's\nstrategy",
        "buyers\nserved/s",
        "writes\nrefused",
        "grants\nper sale",
        "admission\nwait, ms",
        "lock\nwait, ms",
        "hold,\nms",
        "release,\nms",
    ];
    let mut table = table_of_numbers(headers, 1);
    for report in strategies.iter().filter(|report| report.verdict != StrategyVerdict::Skipped) {
        let price = |of: fn(&LockPrice) -> f64| match &report.medians.lock_price {
            None if report.name.takes_lock() => "?".to_owned(),
            price => milliseconds(price.as_ref().map(of)),
        };
        let grants = report.rounds.iter().filter_map(|round| round.grants_per_sale.get("inventory"));
        let grants: Vec<f64> = grants.copied().collect();
        let grants = if grants.is_empty() { "–".to_owned() } else { format!("{:.2}", median(grants)) };
        table.add_row([
            report.name.name(),
            &format!("{:.0}", report.medians.purchases_per_s),
            &refused(report, "inventory"),
            &grants,
            &milliseconds(report.medians.admission_wait_ms),
            &price(|price| price.waiting),
            &price(|price| price.holding),
            &price(|price| price.releasing),
        ]);
    }
    table.trim_fmt() + "\n"
}

fn milliseconds(time: Option<f64>) -> String {
    match time {
        Some(ms) if ms >= 100.0 => format!("{ms:.0}"),
        Some(ms) => format!("{ms:.1}"),
        None => "–".to_owned(),
    }
}

/// Compares `raft`'s throughput with the other strategies that never oversell.
fn ratios(strategies: &[StrategyReport]) -> String {
    let speed = |report: &StrategyReport| report.medians.purchases_per_s;
    let Some(raft) = strategies.iter().find(|r| r.name == Strategy::Raft && speed(r) > 0.0) else {
        return String::new();
    };
    let others =
        strategies.iter().filter(|r| r.name != raft.name && r.name.never_oversells() && speed(r) > 0.0);
    let ratios: Vec<_> = others.map(|r| format!("{:.2} × {}", speed(raft) / speed(r), r.name)).collect();
    if ratios.is_empty() {
        return String::new();
    }
    wrap(&format!("raft's throughput is {}", ratios.join(", ")), 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::wrap::WIDTH;

    fn report(name: Strategy, purchases_per_s: f64) -> StrategyReport {
        let reason =
            "oversold in 10 of 10 rounds (median 900), and some more words that do not fit one line of text";
        let medians = buyers::Medians {
            purchases_per_s,
            admission_wait_ms: Some(5678.0),
            lock_price: Some(buyers::LockPrice { waiting: 1234.4, holding: 12.34, releasing: 0.81 }),
            ..buyers::Medians::default()
        };
        let verdict = StrategyVerdict::RaceNotReproduced;
        StrategyReport { verdict, medians, ..StrategyReport::skipped(name, reason) }
    }

    #[test]
    fn the_table_fits_80_columns_and_puts_the_verdict_first() {
        let why = "this shop has no Redis server: start it with --redis-url redis://127.0.0.1:6379, or leave \
            it out";
        let strategies =
            [report(Strategy::RaftUnfenced, 12345.0), StrategyReport::skipped(Strategy::Raft, why)];
        let table = table(&strategies);
        assert!(table.lines().all(|line| line.chars().count() <= WIDTH), "{table}");
        assert!(table.contains("\nuntested  raft-unfenced     0 "), "{table}");
        assert!(table.contains(" 5678      1234   12.3       0.8\n"), "{table}");
        assert!(table.contains("\nskipped   raft\n"), "{table}");
        assert!(table.contains("\nraft: this shop has no Redis"), "{table}");
    }

    #[test]
    fn raft_is_compared_with_the_strategies_that_never_oversell() {
        let speeds = [(Strategy::None, 1.0), (Strategy::Raft, 300.0), (Strategy::Atomic, 400.0)];
        let table = table(&speeds.map(|(name, speed)| report(name, speed)));
        assert!(table.ends_with("\nraft's throughput is 0.75 × atomic\n"), "{table}");
    }
}
