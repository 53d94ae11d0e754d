//! One result for each run: the exit status, the terminal and the reports agree, and no old report looks like
//! a new one.

mod false_passes;
mod figures;
mod files;
mod generated;

use std::io::Read as _;
use std::path::Path;

use serde_json::Value;
use timestamp::Timestamp;

/// Two buyers for one seat.
const SALE: &str = "sale --users 2 --iterations 1 --events 1 --capacity 1";
/// One round with 20 buyers for 5 seats.
const COMPARE: &str = "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --retry-ms 0";
/// The flags that write a report in each format.
const REPORTS: &str = "--report-file r.html --report-file r.md --report-file r.json";
/// The files that the flags in [`REPORTS`] write.
const REPORT_FILES: &[&str] = &["r.html", "r.md", "r.json"];

/// A k6 script with two buyers for one seat, and thresholds from the `RULES` variable. With `VUS=1`, they buy
/// one after the other.
const SCRIPT: &str = "import http from 'k6/http'; import { Trend } from 'k6/metrics';
    new Trend('unused');
    const vus = Number(__ENV.VUS ?? 2);
    export const options = { scenarios: { all: { executor: 'per-vu-iterations', vus, iterations: 2 / vus } }, thresholds: JSON.parse(__ENV.RULES) };
    const post = (path, body) => http.post(__ENV.BASE_URL + path, JSON.stringify(body),
      { headers: { 'Content-Type': 'application/json', 'Idempotency-Key': `key-${body.buyer}` } });
    export function setup() {
      post('/v1/events', { id: 'gala', name: 'Gala', capacity: 1, price: { amount_minor: 1, currency: 'EUR' } });
    }
    export default () => {
      post('/v1/purchases', { buyer: `buyer-${__VU}-${__ITER}`, items: [{ event_id: 'gala', quantity: 1 }], card: 'card_ok' });
    };";

/// The result parsed from a report.
#[derive(Debug, Clone, PartialEq)]
struct ReportedResult {
    verdict: String,
    status: Option<i32>,
    date: Timestamp,
    checks: Vec<Check>,
}

/// A row in a report's list of checks, such as a threshold or the audit.
#[derive(Debug, Clone, PartialEq)]
struct Check {
    rule: String,
    verdict: String,
}

impl ReportedResult {
    /// Reads a report as JSON, Markdown or HTML, depending on its file name.
    fn read(folder: &Path, name: &str) -> Self {
        let text = read_text(folder, name);
        if name.contains(".json") {
            return Self::from_json(&text.parse().unwrap());
        }

        // HTML and Markdown have a headline such as "Result: PASS, exit status 0.", followed by the date.
        let rest = text.split_once("Result: ").unwrap_or_else(|| panic!("{name} has no result: {text}")).1;
        let headline = rest.split_once('.').unwrap().0.to_lowercase();
        let (verdict, status) = headline.split_once(", exit status ").unwrap_or((&headline, ""));
        let before_zone = rest.split_once(" UTC").unwrap().0;
        let date_start = before_zone.len() - "YYYY-MM-DD hh:mm:ss".len();
        let date: Timestamp = format!("{}Z", &before_zone[date_start..]).parse().unwrap();

        let mut checks =
            if name.ends_with(".md") { parse_markdown_checks(&text) } else { parse_html_checks(&text) };
        for check in &mut checks {
            // Only the HTML spells this rule out.
            if let Some(strategy) = check.rule.strip_prefix("audit of the sale with --strategy ") {
                check.rule = format!("audit ({strategy})");
            }
        }
        Self { verdict: verdict.to_owned(), status: status.parse().ok(), date, checks }
    }

    fn from_json(report: &Value) -> Self {
        // `script.json` is a list of runs, each with its own checks.
        let (result, lists) = match report.as_array() {
            Some(runs) => (&runs[0]["result"], runs.iter().map(|run| &run["checks"]).collect()),
            None => (&report["result"], vec![&report["result"]["checks"]]),
        };
        let string = |value: &Value| value.as_str().expect("the report has a result").to_owned();
        let checks = lists.into_iter().filter_map(Value::as_array).flatten();
        Self {
            verdict: string(&result["verdict"]),
            status: result["exit_status"].as_i64().map(|status| status as i32),
            date: string(&result["date"]).parse().unwrap(),
            checks: checks
                .map(|check| Check { rule: string(&check["rule"]), verdict: string(&check["verdict"]) })
                .collect(),
        }
    }

    /// Returns the verdict and the exit status.
    fn result(&self) -> (&str, Option<i32>) {
        (&self.verdict, self.status)
    }

    /// Returns the verdict of the check whose rule begins with `rule`, ignoring spaces.
    fn verdict_of(&self, rule: &str) -> &str {
        let prefix = rule.replace(' ', "");
        let found = self.checks.iter().find(|check| check.rule.replace(' ', "").starts_with(&prefix));
        &found.unwrap_or_else(|| panic!("no check `{rule}` in {self:?}")).verdict
    }
}

/// Asserts that all reports show the same result, and returns it.
fn consistent_result(folder: &Path, names: &[&str]) -> ReportedResult {
    let first = ReportedResult::read(folder, names[0]);
    for name in names {
        assert_eq!(ReportedResult::read(folder, name), first, "{name}");
    }
    first
}

/// Reads a file, and decompresses it if its name ends with `.gz`.
fn read_text(folder: &Path, name: &str) -> String {
    let mut file = std::fs::File::open(folder.join(name)).unwrap();
    let mut text = String::new();
    if name.ends_with(".gz") {
        flate2::read::GzDecoder::new(file).read_to_string(&mut text).unwrap();
    } else {
        file.read_to_string(&mut text).unwrap();
    }
    text
}

fn read_json(folder: &Path, name: &str) -> Value {
    read_text(folder, name).parse().unwrap()
}

fn parse_markdown_checks(text: &str) -> Vec<Check> {
    let tables = text.split("| Rule | Observed | Result |\n").skip(1);
    let rows = tables.flat_map(|table| table.lines().skip(1).take_while(|line| line.starts_with('|')));
    let check = |row: &str| {
        let cells: Vec<_> = row.trim_matches(['|', ' ']).split(" | ").collect();
        Check { rule: cells[0].replace('\\', ""), verdict: cells[2].trim_matches('*').to_lowercase() }
    };
    rows.map(check).collect()
}

/// Each check is a `<div class="is-…">`, with its rule in a `<span>` and its verdict in a `<b>`.
fn parse_html_checks(text: &str) -> Vec<Check> {
    let check = |row: &str| {
        let between = |start, end| row.split_once(start).unwrap().1.split_once(end).unwrap().0;
        let rule = between("<span>", "</span>").replace("&#60;", "<").replace("&#62;", ">");
        Check { rule, verdict: between("<b>", "</b>").to_lowercase() }
    };
    text.split("<div class=\"is-").skip(1).map(check).collect()
}

/// Returns a new folder with the k6 script `s.js`.
fn folder_with_script(script: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("s.js"), script).unwrap();
    folder
}
