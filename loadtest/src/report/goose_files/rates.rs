//! Corrects the rates in goose's tables and JSON report.
//!
//! goose divides by whole seconds, including its own shutdown time. So 12 requests in 0.1 seconds would have
//! no rate, and 100 in 4.5 seconds a rate of 20. The counts are right, so each rate is recomputed from its
//! count.

use goose::metrics::GooseMetrics;
use goose::test_plan::TestPlanStepAction;
use serde_json::{Value, json};

use crate::measurements::stats::{RunStats, per_second, rate};

/// Each rate column's header, paired with its count column's header.
const RATE_HEADERS: [(&str, &str); 4] =
    [("req/s", "# reqs"), ("trans/s", "# times run"), ("scenarios/s", "# times run"), ("fail/s", "# fails")];

/// Each rate field in the JSON report, paired with its count field.
const RATE_FIELDS: [(&str, &str); 3] = [
    ("requests_per_second", "number_of_requests"),
    ("failures_per_second", "number_of_failures"),
    ("count_per_second", "count"),
];

/// Corrects goose's tables line by line.
#[derive(Default)]
pub(crate) struct TableCorrector {
    /// The `(rate, count)` column indexes in the current table.
    rate_columns: Vec<(usize, usize)>,
}

impl TableCorrector {
    /// Formats all of goose's tables, with corrected rates.
    pub(crate) fn format_all(metrics: &GooseMetrics, seconds: f64) -> String {
        let mut metrics = metrics.clone();
        // goose knows only some of the thresholds. The conclusion shows all of them.
        metrics.thresholds.clear();
        // After waiting for its dashboard, goose records a second finish, which it cannot print.
        let end = metrics.history.iter().position(|step| matches!(step.action, TestPlanStepAction::Finished));
        if let Some(end) = end {
            metrics.history.truncate(end + 1);
        }
        let mut corrector = Self::default();
        metrics.to_string().lines().map(|line| corrector.correct(line, || seconds) + "\n").collect()
    }

    /// Returns `line` with its rates recomputed over `seconds`. Pass the lines in order, because each header
    /// determines the columns of the rows below it.
    pub(crate) fn correct(&mut self, line: &str, seconds: impl Fn() -> f64) -> String {
        let mut cells: Vec<_> = line.split('|').map(str::to_owned).collect();
        let starts_table = line.starts_with(" ===") || cells[0].trim() == "Name";
        if starts_table {
            let column = |header| cells.iter().position(|cell| cell.trim() == header);
            self.rate_columns =
                RATE_HEADERS.iter().filter_map(|&(rate, count)| column(rate).zip(column(count))).collect();
        }

        for &(rate_index, count_index) in &self.rate_columns {
            // A count cell looks like "1,200" or "3 (0.3%)".
            let count = cells.get(count_index).and_then(|cell| cell.split_whitespace().next());
            let count = count.and_then(|count| count.replace(',', "").parse().ok());
            if let Some((count, cell)) = count.zip(cells.get_mut(rate_index)) {
                let width = cell.trim_end().len();
                let padding = &cell[width..];
                *cell = format!("{:>width$}{padding}", rate(per_second(count, seconds())));
            }
        }
        cells.join("|")
    }
}

/// Overwrites the rates and percentiles in goose's JSON report to match `stats`.
pub(super) fn correct_json(report: &mut Value, stats: &RunStats) {
    for table in ["raw_request_metrics", "transaction_metrics", "scenario_metrics"] {
        for row in rows(report, table) {
            for (rate, count) in RATE_FIELDS {
                if let Some(count) = row[count].as_u64()
                    && row[rate].is_number()
                {
                    row[rate] = json!(per_second(count, stats.seconds));
                }
            }
        }
    }

    for row in rows(report, "raw_response_metrics") {
        let text = |field| row[field].as_str().unwrap_or_default();
        let Some(ms) = stats.requests(text("method"), text("name")).and_then(|requests| requests.ms) else {
            continue;
        };
        let percentiles_ms = [ms.p50, ms.p60, ms.p70, ms.p80, ms.p90, ms.p95, ms.p99, ms.max];
        for (percent, ms) in [50, 60, 70, 80, 90, 95, 99, 100].into_iter().zip(percentiles_ms) {
            // These fields have whole milliseconds, which goose rounds down.
            row[format!("percentile_{percent}")] = json!(ms as u64);
        }
    }
}

/// Returns the rows of a table in the JSON report, or none if the table is missing.
pub(super) fn rows<'a>(report: &'a mut Value, table: &str) -> impl Iterator<Item = &'a mut Value> {
    report.get_mut(table).and_then(Value::as_array_mut).into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rates_of_a_table_change_and_its_columns_stay_in_place() {
        // (goose's line, the corrected line if it differs), for a run of 0.4 seconds
        let lines = [
            (" Name     |        # reqs |        # fails |    req/s |  fail/s", None),
            (" ---------+---------------+----------------+----------+--------", None),
            (
                " POST /v1 |         1,200 |       3 (0.3%) |     0.00 |    0.00",
                Some(" POST /v1 |         1,200 |       3 (0.3%) |     3000 |    7.50"),
            ),
            (" Name     |    Avg (ms) |        Min |         Max |     Median", None),
            (" POST /v1 |           7 |          3 |          20 |          6", None),
        ];
        let mut corrector = TableCorrector::default();
        for (line, corrected) in lines {
            assert_eq!(corrector.correct(line, || 0.4), corrected.unwrap_or(line));
        }
    }
}
