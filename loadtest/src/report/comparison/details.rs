//! Formats an experiment's detailed results for an 80-column terminal.
//!
//! Each table has one row per *side*: a variant of the experiment, such as one strategy.

use buyers::stats::median;
use buyers::{LockTimings, RoundReport, SideReport, Verdict};
use kit_text::table_of_numbers;

use super::cells::refused_writes;
use crate::experiment::Experiment;
use crate::explain::comparison::finding::description;
use crate::explain::suggested_command::SuggestedCommand;
use crate::measurements::cell::range;
use crate::measurements::experiment_report::ExperimentReport;
use crate::report::wrap::wrap;

/// A numeric column in the table of counts.
struct CountColumn {
    header: &'static str,
    /// Whether the count comes from the audit of the shop's databases, and so can be unknown.
    is_audited: bool,
    read: fn(&RoundReport) -> i64,
}

const COUNT_COLUMNS: [CountColumn; 6] = [
    CountColumn { header: "sold", is_audited: true, read: |round| round.sold },
    CountColumn { header: "oversold", is_audited: true, read: |round| round.oversold },
    CountColumn {
        header: "extra\ncharges",
        is_audited: true,
        read: |round| round.double_charged + round.storm.as_ref().map_or(0, |storm| storm.double_charged),
    },
    CountColumn { header: "\"sold out\"\nresponses", is_audited: false, read: |round| round.sold_out },
    CountColumn { header: "503", is_audited: false, read: |round| round.unavailable },
    CountColumn { header: "not\nserved", is_audited: false, read: |round| round.unserved },
];

/// Returns the title of an experiment, what differs between its sides, and their results.
pub(crate) fn experiment(report: &ExperimentReport) -> String {
    let sides = &report.sides;
    let mut results = match report.name {
        Experiment::LastTickets => table(sides),
        name => {
            let header = if name.tests_payment_key() { "payment key" } else { "strategy" };
            counts_table(header, sides) + &list_refused_writes(sides, name.service())
        }
    };
    if let Some((seconds, election)) = report.longest_pause_s().zip(report.election()) {
        results += &wrap(&format!("longest pause: {seconds:.1} s; {election}"), 2);
    }
    if let Some(lock) = report.surviving_lock() {
        results += &wrap(&format!("held lock: {lock}"), 2);
    }
    format!("{}\n{}{results}", report.name.title(), wrap(&description(report), 0))
}

/// Formats each strategy's counts, verdict reasons, throughput and timings.
pub(crate) fn table(strategies: &[SideReport]) -> String {
    format!("{}\n{}", counts_table("strategy", strategies), speed_table(strategies))
}

/// Formats each side's verdict and counts. A side that did not pass, or left buyers unserved, also
/// gets its reason below the table.
fn counts_table(setting_header: &str, sides: &[SideReport]) -> String {
    let text_headers = ["verdict", setting_header];
    let count_headers = COUNT_COLUMNS.map(|column| column.header);
    let headers = text_headers.into_iter().chain(count_headers).map(two_lines);
    let mut table = table_of_numbers(headers, text_headers.len());

    let mut reasons = String::new();
    for report in sides {
        let name = report.setting;
        let mut row = vec![report.verdict.name().to_owned(), name.to_string()];
        if report.verdict != Verdict::Skipped {
            let is_counted = report.rounds.iter().all(RoundReport::is_counted);
            for column in COUNT_COLUMNS {
                if column.is_audited && !is_counted {
                    row.push("?".to_owned());
                } else {
                    row.push(range(report.rounds.iter().map(column.read)).to_string());
                }
            }
        }
        table.add_row(row);

        if report.verdict != Verdict::Pass || report.rounds.iter().any(|round| round.unserved > 0) {
            reasons += &wrap(&format!("{name}: {}", report.reason), 2);
        }
    }
    format!("{}\n{reasons}", table.trim_fmt())
}

/// Lists the writes that `service` refused on each side that ran.
fn list_refused_writes(sides: &[SideReport], service: &str) -> String {
    let sides = sides.iter().filter(|report| !report.rounds.is_empty());
    let counts: Vec<_> =
        sides.map(|report| format!("{} {}", report.setting, refused_writes(report, service))).collect();
    if counts.is_empty() {
        return String::new();
    }
    wrap(&format!("writes refused by {service}: {}", counts.join(", ")), 2)
}

/// Bottom-aligns a one-line header in the two-line header row.
pub(crate) fn two_lines(header: &str) -> String {
    if header.contains('\n') { header.to_owned() } else { format!("\n{header}") }
}

/// Formats each strategy's throughput and lock timings. "?" marks a lock timing that is unknown.
fn speed_table(strategies: &[SideReport]) -> String {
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
    for report in strategies.iter().filter(|report| report.verdict != Verdict::Skipped) {
        let lock_time = |part: fn(&LockTimings) -> f64| match &report.medians.lock_price {
            None if report.name.takes_lock() => "?".to_owned(),
            price => milliseconds(price.as_ref().map(part)),
        };
        let grants = report.rounds.iter().filter_map(|round| round.grants_per_sale.get("inventory"));
        let grants: Vec<f64> = grants.copied().collect();
        let grants = if grants.is_empty() { "–".to_owned() } else { format!("{:.2}", median(grants)) };
        table.add_row([
            report.name.name(),
            &format!("{:.0}", report.medians.purchases_per_s),
            &refused_writes(report, "inventory"),
            &grants,
            &milliseconds(report.medians.admission_wait_ms),
            &lock_time(|price| price.waiting),
            &lock_time(|price| price.holding),
            &lock_time(|price| price.releasing),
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

/// Warns against comparing the speeds, if there are several: a burst is short, and mostly gets "sold out".
pub(crate) fn cost_note(strategies: &[SideReport], cost: &SuggestedCommand) -> String {
    if strategies.iter().filter(|report| report.verdict != Verdict::Skipped).count() < 2 {
        return String::new();
    }
    format!(
        "These rates do not show a lock's cost.\n{}  {}\n",
        wrap(&format!("{}:", cost.purpose), 0),
        cost.command
    )
}

#[cfg(test)]
mod tests {
    use ticketing_types::Strategy;

    use super::*;
    use crate::explain::caveats::test_support::empty_side;
    use crate::report::wrap::WIDTH;

    /// Returns an untested strategy with wide numbers and a reason that needs wrapping.
    fn report(name: Strategy, purchases_per_s: f64) -> SideReport {
        let reason =
            "oversold in 10 of 10 rounds (median 900), and some more words that do not fit one line of text";
        let medians = buyers::Medians {
            purchases_per_s,
            admission_wait_ms: Some(5678.0),
            lock_price: Some(buyers::LockTimings { waiting: 1234.4, holding: 12.34, releasing: 0.81 }),
            ..buyers::Medians::default()
        };
        let verdict = Verdict::Untested;
        SideReport { verdict, medians, ..empty_side(name, reason) }
    }

    #[test]
    fn the_table_fits_80_columns_and_puts_the_verdict_first() {
        let why = "this shop has no Redis server: start it with --redis-url redis://127.0.0.1:6379, or leave \
            it out";
        let strategies = [report(Strategy::RaftUnfenced, 12345.0), empty_side(Strategy::Raft, why)];

        let table = table(&strategies);
        assert!(table.lines().all(|line| line.chars().count() <= WIDTH), "{table}");
        assert!(table.contains("\nuntested  raft-unfenced     0 "), "{table}");
        assert!(table.contains(" 5678      1234   12.3       0.8\n"), "{table}");
        assert!(table.contains("\nskipped   raft\n"), "{table}");
        assert!(table.contains("\nraft: this shop has no Redis"), "{table}");
    }

    #[test]
    fn several_speeds_get_no_ratio() {
        let speeds = [(Strategy::None, 1.0), (Strategy::Raft, 300.0), (Strategy::Atomic, 400.0)];
        let table = table(&speeds.map(|(name, speed)| report(name, speed)));
        assert!(!table.contains('×'), "{table}");
    }
}
