//! Parses and measures the thresholds of `loadtest sale`, from its script and from `--threshold`.
//!
//! Each is a name, an operator and a number, with or without spaces. goose evaluates the error rate and
//! overall latency. This module measures audit counts, the request rate and the time to a ticket. The judge
//! gives the verdicts.

pub(crate) mod compare;
mod ticket_time;
#[cfg(test)]
mod verdict_tests;

use std::fmt;

use buyers::RoundReport;
use buyers::judge::{self, Metric, Reading};
use goose::threshold::ThresholdResult;
use goose_k6::condition::{self, Operator};
use serde::Deserialize;
use ticketing_types::audit::InvariantId;

use self::ticket_time::TicketTime;
use crate::cli::parse;
use crate::measurements::stats::{RunStats, STATUS_NO_RESPONSE, rate};

/// An audit count that a threshold can use. The audit cross-checks the shop's databases after the sale.
#[derive(Debug)]
pub(crate) struct AuditCount {
    name: &'static str,
    metric: Metric,
    read: fn(&RoundReport) -> i64,
}

const COUNTS: [AuditCount; 4] = [
    AuditCount { name: "oversold", metric: Metric::Oversold, read: |report| report.oversold },
    AuditCount { name: "undersold", metric: Metric::Undersold, read: |report| report.undersold },
    AuditCount {
        name: "double_charged",
        metric: Metric::DoubleCharged,
        read: |report| report.double_charged,
    },
    AuditCount { name: "sold", metric: Metric::Other, read: |report| report.sold },
];

const NO_REQUEST: &str = "no such request was counted";

/// A condition on the result of a sale.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Threshold {
    /// A rule on an audit count.
    Count { count: AuditCount, operator: Operator, limit: i64 },
    /// A rule on requests per second, overall or for one request. goose would measure only the steady-state
    /// period, and so evaluate a different rate than the reports show.
    Rate { label: String, operator: Operator, limit: f64, request: Option<String> },
    /// A rule on the latency of the responses with a ticket.
    TicketTime(TicketTime),
    /// A latency or error rule that goose evaluates. `rule` is in goose's syntax; `label` is for reports.
    Goose { rule: String, label: String },
}

impl TryFrom<String> for Threshold {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).ok_or_else(|| {
            let counts = COUNTS.map(|count| count.name).join(", ");
            format!(
                "`{text:.60}` is not a threshold: write `oversold == 0` (the counts are {counts}), \
                 `ticket_p99 < 500` (milliseconds to a ticket), `p99 < 500` (to any response), \
                 `error-rate < 1` (percent) or `error-rate == 0`"
            )
        })
    }
}

/// Writes the rule as `--threshold` accepts it.
impl fmt::Display for Threshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count { count, operator, limit } => write!(f, "{} {} {limit}", count.name, operator.symbol),
            Self::TicketTime(threshold) => f.write_str(&threshold.label),
            Self::Rate { label, .. } | Self::Goose { label, .. } => f.write_str(label),
        }
    }
}

impl Threshold {
    fn parse(text: &str) -> Option<Self> {
        let (name, operator, value) = condition::parse(text)?;
        // k6 writes `p(95)`.
        let name = name.to_lowercase().replace(['(', ')'], "").replace(['-', ' '], "_");
        if let Some(count) = COUNTS.into_iter().find(|count| count.name == name) {
            return Some(Self::Count { count, operator, limit: value.parse().ok()? });
        }
        if let Some(statistic) = name.strip_prefix("ticket_") {
            return TicketTime::parse(statistic_name(statistic), operator, value).map(Self::TicketTime);
        }
        Self::parse_request_rule(text, &name, operator, value)
    }

    /// Parses a rule on request latency, errors or rate. The other arguments are the parts of `text`.
    fn parse_request_rule(text: &str, name: &str, operator: Operator, value: &str) -> Option<Self> {
        // goose can limit a rule to one request: `p95 < 500 for POST /v1/purchases`.
        let (value, request) = value.split_at(value.find(" for ").unwrap_or(value.len()));
        let value = value.replace(' ', "");
        let is_zero = value.trim_end_matches('%').parse() == Ok(0.0);

        let name = match name {
            "error_rate" | "errorrate" => "error-rate",
            // With any other limit, a reader could not tell a number of errors from a rate.
            "errors" if is_zero => "error-rate",
            name => statistic_name(name),
        };
        // goose has no `==` or `!=`. Measurements are never negative, so `<= 0` and `> 0` can replace them.
        let symbol = match operator.symbol {
            "=" | "==" | "===" if is_zero => "<=",
            "!=" if is_zero => ">",
            symbol => symbol,
        };

        // Use the first spelling that goose accepts: as typed, normalized, or converted to milliseconds.
        let in_ms = parse::milliseconds(&value).map(|ms| format!("{name} {symbol} {ms}ms{request}"));
        let spellings = [text.trim().to_owned(), format!("{name} {symbol} {value}{request}")];
        let mut spellings = spellings.into_iter().chain(in_ms);
        let rule = spellings.find(|rule| rule.parse::<goose::threshold::Threshold>().is_ok())?;
        let label = if symbol == operator.symbol { rule.clone() } else { text.trim().to_owned() };

        if name == "rps" {
            let (_, operator, _) = condition::parse(&rule)?;
            let request = request.strip_prefix(" for ").map(|request| request.trim().to_owned());
            return Some(Self::Rate { label, operator, limit: value.parse().ok()?, request });
        }
        Some(Self::Goose { rule, label })
    }

    /// Returns the rule in goose's syntax, if goose evaluates it.
    pub(crate) fn goose_rule(&self) -> Option<String> {
        match self {
            Self::Goose { rule, .. } => Some(rule.clone()),
            Self::Count { .. } | Self::Rate { .. } | Self::TicketTime(_) => None,
        }
    }

    /// Measures the threshold's value, and compares it with the limit.
    pub(crate) fn measure(
        &self,
        goose_results: &[ThresholdResult],
        report: &RoundReport,
        stats: &RunStats,
    ) -> judge::Threshold {
        let (reading, observed, value) = match self {
            // `undersold` needs more records than the other counts.
            Self::Count { count, .. }
                if !report.is_counted()
                    || (count.metric == Metric::Undersold && !report.is_known(InvariantId::I10)) =>
            {
                unmeasured("the audit could not count")
            }
            Self::Count { count, operator, limit } => {
                let value = (count.read)(report) as f64;
                measured(operator.holds(value, *limit as f64), value.to_string(), value)
            }
            Self::Rate { operator, limit, request, .. } => match request_rate(stats, request.as_deref()) {
                Some(per_s) => {
                    measured(operator.holds(per_s, *limit), format!("{} per second", rate(per_s)), per_s)
                }
                None => unmeasured(NO_REQUEST),
            },
            Self::TicketTime(threshold) => {
                threshold.measure(&stats.ticket_latencies_ms, report.completed_later() as usize)
            }
            Self::Goose { rule, .. } => match goose_results.iter().find(|result| result.rule == *rule) {
                Some(result) => read_goose_result(result, stats),
                None => unmeasured("goose did not evaluate it"),
            },
        };
        let metric = if let Self::Count { count, .. } = self { count.metric } else { Metric::Other };
        let is_final = self.is_final(reading, value);
        judge::Threshold { rule: self.to_string(), metric, reading, observed, value, is_final }
    }

    /// Whether the rest of a sale that was stopped early could not have changed this reading.
    fn is_final(&self, reading: Reading, value: Option<f64>) -> bool {
        match self {
            // Counts only grow, so one that exceeds its limit stays above it.
            Self::Count { limit, .. } => value > Some(*limit as f64),
            // The maximum latency also only grows, and an error rate never returns to zero.
            Self::Goose { rule, .. } => {
                let rule = rule.replace(' ', "");
                // Matches a limit of zero in any spelling, such as `0` or `0.0%`.
                let forbids_errors = rule.trim_end_matches(['0', '.', '%']) == "error-rate<=";
                reading == Reading::Missed && (rule.starts_with("max<") || forbids_errors)
            }
            Self::TicketTime(threshold) => reading == Reading::Missed && threshold.limits_max(),
            Self::Rate { .. } => false,
        }
    }
}

/// A reading, its description and its number.
type Measurement = (Reading, String, Option<f64>);

fn measured(holds: bool, observed: String, value: f64) -> Measurement {
    (if holds { Reading::Met } else { Reading::Missed }, observed, Some(value))
}

fn unmeasured(why: &str) -> Measurement {
    (Reading::Unmeasured, why.to_owned(), None)
}

fn read_goose_result(result: &ThresholdResult, stats: &RunStats) -> Measurement {
    let Some(value) = result.value else { return unmeasured(NO_REQUEST) };
    let is_error_rate = result.rule.starts_with("error");
    if is_error_rate && stats.prevented > 0 && value > 0.0 {
        return unmeasured("--co-mitigation added requests that were not sent");
    }

    // goose rounds one error in 100,000 requests to 0%.
    let is_rounded = result.observed == "0%" && value > 0.0;
    let observed = if is_rounded { "above 0%" } else { &result.observed };
    // State the scope, because the summary also shows separate latencies for tickets and "sold out".
    let scope = if is_error_rate {
        "of the requests".to_owned()
    } else if let Some(failed) = stats.total.statuses.get(&STATUS_NO_RESPONSE) {
        format!("for all requests, including {} without a response", failed.count)
    } else {
        "for all responses".to_owned()
    };
    measured(result.passed, format!("{observed} {scope}"), value)
}

/// Returns the rate of one `request`, such as `POST /v1/purchases`, or else the total rate. Returns `None` if
/// no such request was counted.
fn request_rate(stats: &RunStats, request: Option<&str>) -> Option<f64> {
    let Some(request) = request else {
        return (stats.total.count > 0).then_some(stats.total.per_s);
    };
    let kind = stats.kinds.iter().find(|kind| format!("{} {}", kind.method, kind.name) == request)?;
    Some(kind.per_s)
}

/// Replaces a synonym by goose's name for the statistic.
fn statistic_name(name: &str) -> &str {
    match name {
        "med" | "median" => "p50",
        "mean" | "average" => "avg",
        name => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_read_as_people_type_it() {
        // Rules on audit counts.
        for (typed, name, symbol, number) in
            [("oversold==0", "oversold", "==", 0), ("Sold >=5", "sold", ">=", 5)]
        {
            let Some(Threshold::Count { count, operator, limit }) = Threshold::parse(typed) else {
                panic!("{typed} is not a rule on a count");
            };
            assert_eq!(count.name, name);
            assert_eq!(operator.symbol, symbol);
            assert_eq!(limit, number);
        }

        // Rules that are translated to goose's syntax.
        for (typed, rule) in [
            ("p(95)<500", "p95 < 500"),
            ("max<1m30s", "max < 90000ms"),
            ("error_rate<1%", "error-rate < 1%"),
            ("error-rate == 0", "error-rate <= 0"),
            ("Error rate = 0.0 %", "error-rate <= 0.0%"),
            ("errors===0", "error-rate <= 0"),
            ("error-rate != 0", "error-rate > 0"),
            ("median < 1.5 s", "p50 < 1.5s"),
            ("error-rate==0 for POST /v1/purchases", "error-rate <= 0 for POST /v1/purchases"),
        ] {
            assert_eq!(Threshold::parse(typed).expect(typed).goose_rule().expect(typed), rule);
        }

        for invalid in
            ["sold <> 0", "sold == 1,000", "p95", "error-rate < 1s", "error-rate == 5", "errors < 5"]
        {
            assert!(Threshold::parse(invalid).is_none(), "{invalid}");
        }
    }
}
