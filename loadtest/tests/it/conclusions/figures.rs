//! Runs sales and scripts with random responses. The terminal and every report must show the true request and
//! error counts, and the same rate.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::false_passes::start_proxy;
use super::{REPORTS, SALE, consistent_result, folder_with_script, read_json, read_text};
use crate::k6::echo_server;
use crate::toy::{Defect, ToyShop};
use crate::{exit, for_each_concurrent, is_burst_purchase, loadtest};

fn seeds() -> u64 {
    if testkit::is_thorough() { 16 } else { 3 }
}

/// A request name that HTML and Markdown must escape.
const HOSTILE_NAME: &str = "<script>alert(1)</script> | `x`";

/// The totals of a run, as one place in its outputs shows them.
#[derive(Debug)]
struct Totals {
    place: &'static str,
    requests: f64,
    errors: f64,
    per_s: f64,
}

impl Totals {
    fn new(place: &'static str, requests: f64, errors: f64, per_s: f64) -> Self {
        Self { place, requests, errors, per_s }
    }
}

/// Extracts the numbers from table cells or prose. It accepts `5,`, `5s` and `5/s`, but skips `(5)` and `5%`.
fn numbers(text: &str) -> Vec<f64> {
    let words =
        text.split([' ', '|', '>', '<', '=', '\n']).map(|word| word.trim_end_matches([',', 's', '/']));
    words.filter_map(|word| word.parse().ok()).collect()
}

fn after<'a>(text: &'a str, start: &str) -> &'a str {
    text.split_once(start).unwrap_or_else(|| panic!("no `{start}` in {text}")).1
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap()
}

/// Sums `field` over the elements of an array, or the values of an object.
fn sum(rows: &Value, field: &str) -> f64 {
    match rows {
        Value::Array(rows) => rows.iter().map(|row| number(&row[field])).sum(),
        Value::Object(rows) => rows.values().map(|row| number(&row[field])).sum(),
        _ => 0.0,
    }
}

/// Returns the totals from every place where the reports show them. A figure that a place does not show is
/// copied from the first entry.
fn totals_in_reports(dir: &Path) -> Vec<Totals> {
    // Our own figures in the JSON report.
    let report = read_json(dir, "r.json");
    let figures = &report["figures"];
    let [count, errors, per_s] = ["count", "errors", "per_s"].map(|field| number(&figures["total"][field]));
    let kinds = &figures["kinds"];
    let intervals = &figures["course"]["intervals"];

    assert!((count / number(&figures["seconds"]) - per_s).abs() < 1e-6);

    // goose's figures in the JSON report.
    let goose = report["raw_request_metrics"].as_array().unwrap().last().unwrap();
    let counters = &report["raw_metrics"]["requests"];
    let failed = sum(counters, "fail_count");
    assert!((number(&goose["failures_per_second"]) - errors / count * per_s).abs() < 1e-6);

    // The Markdown and HTML reports.
    let markdown = read_text(dir, "r.md");
    let page = read_text(dir, "r.html");
    let markdown_row = numbers(after(&markdown, "| Aggregated |"));
    let html_row = numbers(page.rsplit_once("data-head=\"requests\"").unwrap().1);

    vec![
        Totals::new("figures", count, errors, per_s),
        Totals::new("kinds", sum(kinds, "count"), sum(kinds, "errors"), sum(kinds, "per_s")),
        Totals::new("charts", sum(intervals, "requests"), sum(intervals, "errors"), per_s),
        Totals {
            place: "goose's row",
            requests: number(&goose["number_of_requests"]),
            errors: number(&goose["number_of_failures"]),
            per_s: number(&goose["requests_per_second"]),
        },
        Totals::new("goose's counters", sum(counters, "success_count") + failed, failed, per_s),
        Totals::new("goose's errors", count, sum(&report["errors"], "occurrences"), per_s),
        Totals::new("Markdown's table", markdown_row[0], markdown_row[1], markdown_row[5]),
        totals_in_summary("Markdown's summary", &markdown, "- requests:", "- errors:"),
        Totals::new("the page's table", html_row[0], html_row[1], html_row[2]),
        totals_in_summary("the page's summary", &page, "<dt>requests<dd", "<dt>errors<dd"),
    ]
}

/// Parses a summary that has one labelled line for the requests and their rate, and one for the errors.
fn totals_in_summary(place: &'static str, summary: &str, requests_label: &str, errors_label: &str) -> Totals {
    let requests_line = numbers(after(summary, requests_label));
    let errors_line = numbers(after(summary, errors_label));
    Totals { place, requests: requests_line[0], errors: errors_line[0], per_s: requests_line[2] }
}

/// Asserts that all places show these counts, and the same rate as the first place.
fn assert_totals(seed: u64, requests: u64, errors: u64, places: &[Totals]) {
    let per_s = places[0].per_s;
    assert!(per_s > 0.0, "seed {seed}: {places:?}");

    // Rates are printed with two decimals, or none from 1000 up.
    let tolerance = if per_s < 999.0 { 0.0051 } else { 0.51 };
    for totals in places {
        let place = totals.place;
        assert_eq!(totals.requests, requests as f64, "seed {seed}, {place}");
        assert_eq!(totals.errors, errors as f64, "seed {seed}, {place}");
        assert!((totals.per_s - per_s).abs() < tolerance, "seed {seed}, {place}: {places:?}");
    }
}

/// Runs a sale of a random size, in which a random number of purchases get 503.
async fn check_sale(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let users = rng.random_range(2..9);
    let iterations = rng.random_range(1..3);
    let errors = rng.random_range(0..users);
    let seats = rng.random_range(1..6);
    let defect = rng.random_bool(0.3).then_some(Defect::SellsForever);

    let toy = ToyShop::start(defect).await;
    let dir = folder_with_script("");
    let purchases = Arc::new(AtomicU64::new(0));
    let is_refused = move |path: &str, body: &str| {
        is_burst_purchase(path, body) && purchases.fetch_add(1, Relaxed) < errors
    };
    let url = start_proxy(&toy, is_refused, |_| {}).await;
    let flags =
        format!("--users {users} --iterations {iterations} --increase-rate 50 --events 1 --capacity {seats}");
    let logs = "--request-log requests.json --error-log errors.json";
    let (_, output) = loadtest(&format!("sale {flags} {REPORTS} {logs} --host {url}"), dir.path()).await;

    let count = users * iterations;
    assert_totals(seed, count, errors, &totals_of_sale(dir.path(), &output, &url));

    // Sold and oversold tickets.
    let sold = if defect.is_some() { count - errors } else { seats.min(count - errors) };
    let figures = &read_json(dir.path(), "r.json")["figures"];
    let last = figures["course"]["intervals"].as_array().unwrap().last().unwrap();
    assert_eq!([&figures["tickets"]["sold"], &last["tickets"]], [sold; 2], "seed {seed}");
    assert_eq!([&figures["tickets"]["oversold"], &last["oversold"]], [sold.saturating_sub(seats); 2]);

    let shown = [output, read_text(dir.path(), "r.md"), read_text(dir.path(), "r.html")];
    let phrase = format!("sold {} for {seats} seat", ticketing_types::plural(sold, "ticket"));
    assert!(shown.iter().all(|text| text.contains(&phrase)), "seed {seed}");
}

/// Returns the totals from a sale's reports, terminal output and logs. `url` is the shop's.
fn totals_of_sale(dir: &Path, output: &str, url: &str) -> Vec<Totals> {
    let mut places = totals_in_reports(dir);
    let per_s = places[0].per_s;
    let table = numbers(after(output, " POST /v1/purchases"));
    let transactions = numbers(after(output, "buy a ticket"));
    let listed_errors = output.split_once("=== ERRORS").map_or(0.0, |(_, table)| numbers(table)[0]);
    let request_log = read_text(dir, "requests.json");
    let logged_requests = request_log.lines().count() as f64;
    let logged_errors = request_log.matches("\"success\":false").count() as f64;
    // Each entry of the error log contains the URL twice.
    let error_log_entries = read_text(dir, "errors.json").matches(url).count() as f64 / 2.0;
    places.extend([
        totals_in_summary("the terminal", output, "\nrequests ", "\nerrors "),
        Totals::new("goose's table", table[0], table[1], table[2]),
        Totals::new("goose's transactions and errors", transactions[0], listed_errors, transactions[2]),
        Totals::new("the request log", logged_requests, logged_errors, per_s),
        Totals::new("the error log", table[0], error_log_entries, per_s),
    ]);
    places
}

/// A piece of a generated script, and what it adds to the totals each time it runs.
#[derive(Clone, Copy)]
struct Step {
    code: &'static str,
    requests: u64,
    errors: u64,
}

/// The script expects only 200 and 409, so any other status is an error.
const STEPS: [Step; 8] = [
    Step { code: "http.get(`${url}/?status=409`);", requests: 1, errors: 0 },
    Step { code: "http.get(`${url}/?status=404`);", requests: 1, errors: 1 },
    Step { code: "http.get(`${url}/?status=201`);", requests: 1, errors: 1 },
    Step { code: "http.batch([url, ['OPTIONS', url], `${url}/?status=500`]);", requests: 3, errors: 1 },
    Step { code: "http.get(`${url}/?status=302&location=/next`);", requests: 2, errors: 1 },
    Step { code: "http.get(`${url}/?ms=60000`, { timeout: 10 });", requests: 1, errors: 1 },
    Step { code: "http.get(url, { headers: { 'a b': 'is never sent' } });", requests: 1, errors: 1 },
    Step {
        code: "await http.asyncRequest('PUT', `${url}/${__VU}/${__ITER}`); sleep(0.13);",
        requests: 1,
        errors: 0,
    },
];

/// Runs a k6 script that consists of random [`STEPS`].
async fn check_script(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let step_count = rng.random_range(2..7);
    let steps: Vec<_> = (0..step_count).map(|_| STEPS[rng.random_range(0..STEPS.len())]).collect();
    let vus = rng.random_range(1..5);
    let iterations = rng.random_range(1..4);
    let dir = folder_with_script(&format!(
        "import http from 'k6/http'; import {{ sleep }} from 'k6';
         import {{ textSummary }} from 'https://jslib.k6.io/k6-summary/0.0.2/index.js';
         const url = '{}';
         http.setResponseCallback(http.expectedStatuses(200, 409));
         export const options = {{ scenarios: {{ all: {{ executor: 'per-vu-iterations', vus: {vus}, iterations: {iterations} }} }} }};
         export const setup = () => {{ http.get(url, {{ tags: {{ name: '{HOSTILE_NAME}' }} }}); }};
         export default async () => {{ {} }};
         export const handleSummary = (data) => {{ http.get(url); return {{ stdout: textSummary(data) }}; }};",
        echo_server().await,
        steps.iter().map(|step| step.code).collect::<String>()
    ));
    let (_, output) = loadtest(&format!("run s.js {REPORTS} --summary-export e.json"), dir.path()).await;

    // Requests, errors and the rate.
    let mut places = totals_in_reports(dir.path());
    let requests_line = numbers(after(&output, "http_reqs."));
    let errors_line = numbers(after(&output, "http_req_failed."));
    let export = &read_json(dir.path(), "e.json")["metrics"];
    let exported = |metric: &str, field: &str| number(&export[metric][field]);
    places.extend([
        Totals::new("the terminal", requests_line[0], errors_line[0], requests_line[1]),
        Totals {
            place: "the export",
            requests: exported("http_reqs", "count"),
            // In a k6 rate, `passes` counts the true samples: here, the failed requests.
            errors: exported("http_req_failed", "passes"),
            per_s: exported("http_reqs", "rate"),
        },
    ]);
    // The request in `setup` counts, but the one in `handleSummary` does not.
    let requests = steps.iter().map(|step| step.requests).sum::<u64>() * vus * iterations + 1;
    let errors = steps.iter().map(|step| step.errors).sum::<u64>() * vus * iterations;

    assert_totals(seed, requests, errors, &places);

    // The report and the export have the same latencies, under different names.
    let times = &read_json(dir.path(), "r.json")["figures"]["total"]["ms"];
    for (stat, k6_stat) in [("avg", "avg"), ("min", "min"), ("p50", "med"), ("p95", "p(95)"), ("max", "max")]
    {
        let difference = number(&times[stat]) - exported("http_req_duration", k6_stat);
        assert!(difference.abs() < 1e-6, "{stat}");
    }

    assert_reports_are_escaped_and_complete(dir.path());
}

fn assert_reports_are_escaped_and_complete(dir: &Path) {
    let page = read_text(dir, "r.html");
    let markdown = read_text(dir, "r.md");
    assert!(page.contains("&#60;script&#62;alert(1)"));
    assert!(!page.contains("<script"));
    assert!(!page.contains("src="));
    assert!(markdown.contains(r"| GET | \<script\>alert(1)\</script\> \| \`x\` | 1 | 0 |"), "{markdown}");
    assert!(!page.contains(".invalid"), "the page names the server");
    assert!(page.contains("went to http://127.0.0.1:"), "the page names the server");
    assert_eq!(page.matches("<svg").count(), 4, "no chart is missing");
    assert_eq!(page.matches("d=\"\"").count(), 0, "no chart is empty");
}

#[tokio::test]
#[ignore = "slow"]
async fn the_terminal_and_each_report_have_the_same_true_counts_rates_and_errors() {
    tokio::join!(for_each_concurrent(0..seeds(), check_sale), for_each_concurrent(0..seeds(), check_script));
}

#[tokio::test]
async fn exceptions_in_iterations_prevent_a_pass_but_not_the_status_0() {
    // (iterations that throw, iterations that the threshold requires, verdict, exit status)
    let cases = [(0, 5, "pass", exit::OK), (2, 5, "unknown", exit::OK), (2, 6, "fail", exit::K6_THRESHOLDS)];
    for_each_concurrent(cases, async |(thrown, required, verdict, expected_status)| {
        let dir = folder_with_script(&format!(
            "export const options = {{ iterations: 5, thresholds: {{ iterations: ['count=={required}'] }} }};
             export default () => {{ if (__ITER < {thrown}) throw new Error('broken'); }};"
        ));
        let (status, output) =
            loadtest(&format!("run s.js {REPORTS} --summary-export e.json"), dir.path()).await;
        let names = ["r.html", "r.md", "r.json", "e.json"];
        assert_eq!(status, Some(expected_status));
        assert_eq!(consistent_result(dir.path(), &names).result(), (verdict, Some(expected_status)));
        for shown in names.map(|name| read_text(dir.path(), name)).iter().chain([&output]) {
            assert_eq!(shown.contains("2 of 5 iterations ended with an exception"), thrown > 0, "{shown}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_script_does_not_pass_if_the_metrics_omit_a_request_without_a_response() {
    // This server accepts connections, and never responds.
    let frozen = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("'http://{}'", frozen.local_addr().unwrap());
    let cases = [
        (format!("http.get({url})"), "unknown", "omit 1 request whose"),
        (format!("http.batch([{url}, {url}])"), "unknown", "omit 2 requests whose"),
        (format!("http.asyncRequest('GET', {url})"), "unknown", "omit 1 request whose"),
        ("sleep(60)".to_owned(), "pass", "1 passed"),
    ];

    for_each_concurrent(cases, async |(call, verdict, reason)| {
        let dir = tempfile::tempdir().unwrap();
        let script = format!(
            "import http from 'k6/http';
             import {{ check, sleep }} from 'k6';
             const one = {{ executor: 'per-vu-iterations', maxDuration: '5s', gracefulStop: '0s' }};
             export const options = {{ scenarios: {{ one }}, thresholds: {{ checks: ['rate==1'] }} }};
             export default () => {{ check(1, {{ began: () => true }}); {call}; }};"
        );
        std::fs::write(dir.path().join("s.js"), script).unwrap();
        let (status, _) = loadtest("run s.js --report-file r.json", dir.path()).await;
        let result = &read_json(dir.path(), "r.json")["result"];

        assert_eq!(status, Some(exit::OK), "as under k6");
        assert_eq!(result["verdict"], verdict, "{call}");
        assert!(result["reason"].as_str().unwrap().contains(reason), "{result}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_report_of_an_earlier_release_is_still_a_baseline_and_can_be_rendered() {
    // Imitate an earlier release's report by removing `figures`.
    let toy = ToyShop::start(None).await;
    let dir = folder_with_script("");
    loadtest(&format!("{SALE} --report-file r.json --notes <b>before --host {}", toy.base()), dir.path())
        .await;
    let mut old = read_json(dir.path(), "r.json");

    assert_eq!(old["raw_metrics"]["requests"]["POST /v1/purchases"]["method"], "Post");
    old.as_object_mut().unwrap().remove("figures");
    std::fs::write(dir.path().join("old.json"), old.to_string()).unwrap();

    // Use it as a baseline.
    let args =
        format!("sale --users 3 --iterations 1 --baseline-file old.json {REPORTS} --host {}", toy.base());
    let (status, _) = loadtest(&args, dir.path()).await;
    assert_eq!(status, Some(exit::UNKNOWN));
    assert!(read_text(dir.path(), "r.html").contains("data-head=\"requests\">3<small>+1</small>"));

    let page = read_text(dir.path(), "r.html");
    let rate = after(&page, "data-head=\"per second\">").split_once("<td").unwrap().0;
    assert!(!rate.contains("<small>"), "an old rate is too inexact to compare: {rate}");
    assert!(
        !after(&read_text(dir.path(), "r.md"), "| Aggregated |").lines().next().unwrap().ends_with(") |")
    );

    // Render it.
    let (status, _) = loadtest("sale --render-report old.json --report-file old.html", dir.path()).await;
    assert_eq!(status, Some(exit::OK));

    let page = read_text(dir.path(), "old.html");
    assert!(page.contains("data-head=\"requests\">2<"), "{page}");
    assert!(page.contains("&#60;b&#62;before"), "{page}");

    let own_rate = old["raw_request_metrics"][0]["requests_per_second"].as_f64().unwrap();
    assert!(
        (numbers(after(&page, "data-head=\"per second\""))[0] - own_rate).abs() < 0.51,
        "{own_rate}: {page}"
    );
    assert!(page.contains("no figures over time"), "{page}");
    assert!(!page.contains("<svg"), "{page}");
}
