//! Runs sales and scripts with random responses. The terminal and every report must show the true request and
//! error counts, and the same rate.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::false_passes::proxy;
use super::{REPORTS, SALE, consistent_result, folder_with, json, text};
use crate::k6::echo_server;
use crate::toy::{Defect, ToyShop};
use crate::{for_each_at_once, loadtest};

const SEEDS: u64 = if thorough::enabled!() { 16 } else { 3 };
const NAME: &str = "<script>alert(1)</script> | `x`";

/// Requests, errors and requests per second, as one output shows them.
type Counts = (f64, f64, f64);

/// Returns the numbers of a text in their order, without those in brackets.
fn numbers(text: &str) -> Vec<f64> {
    let words =
        text.split([' ', '|', '>', '<', '=', '\n']).map(|word| word.trim_end_matches([',', 's', '/']));
    words.filter_map(|word| word.parse().ok()).collect()
}

fn after<'a>(text: &'a str, start: &str) -> &'a str {
    text.split_once(start).unwrap_or_else(|| panic!("no `{start}` in {text}")).1
}

/// Returns the totals from every place where the reports show them.
fn in_reports(out: &Path) -> Vec<(&'static str, Counts)> {
    let (report, markdown, page) = (json(out, "r.json"), text(out, "r.md"), text(out, "r.html"));
    let number = |value: &Value| value.as_f64().unwrap();
    let sum = |list: &Value, field: &str| -> f64 {
        let rows = list
            .as_array()
            .into_iter()
            .flatten()
            .chain(list.as_object().into_iter().flat_map(|it| it.values()));
        rows.map(|row| number(&row[field])).sum()
    };
    let (figures, raw) = (&report["figures"], &report["raw_metrics"]);
    let [count, errors, per_s] = ["count", "errors", "per_s"].map(|field| number(&figures["total"][field]));
    let goose = report["raw_request_metrics"].as_array().unwrap().last().unwrap();
    let failed = sum(&raw["requests"], "fail_count");
    let intervals = &figures["course"]["intervals"];
    let row = numbers(after(&markdown, "| Aggregated |"));
    let cells = numbers(page.rsplit_once("data-head=\"requests\"").unwrap().1);
    let summary = |text: &str, requests: &str, errors: &str| {
        let line = numbers(after(text, requests));
        (line[0], numbers(after(text, errors))[0], line[2])
    };
    assert!((number(&goose["failures_per_second"]) - errors / count * per_s).abs() < 1e-6);
    assert!((count / number(&figures["seconds"]) - per_s).abs() < 1e-6);
    vec![
        ("figures", (count, errors, per_s)),
        (
            "kinds",
            (
                sum(&figures["kinds"], "count"),
                sum(&figures["kinds"], "errors"),
                sum(&figures["kinds"], "per_s"),
            ),
        ),
        ("charts", (sum(intervals, "requests"), sum(intervals, "errors"), per_s)),
        (
            "goose's row",
            ["number_of_requests", "number_of_failures", "requests_per_second"]
                .map(|it| number(&goose[it]))
                .into(),
        ),
        ("goose's counters", (sum(&raw["requests"], "success_count") + failed, failed, per_s)),
        ("goose's errors", (count, sum(&report["errors"], "occurrences"), per_s)),
        ("Markdown's table", (row[0], row[1], row[5])),
        ("Markdown's summary", summary(&markdown, "- requests:", "- errors:")),
        ("the page's table", (cells[0], cells[1], cells[2])),
        ("the page's summary", summary(&page, "<dt>requests<dd", "<dt>errors<dd")),
    ]
}

/// Allows for rounding: rates are printed with two decimals, or none from 1000 up.
fn assert_equal(seed: u64, (count, errors): (u64, u64), places: &[(&str, Counts)]) {
    let per_s = places[0].1.2;
    for (place, shown) in places {
        assert_eq!((shown.0, shown.1), (count as f64, errors as f64), "seed {seed}, {place}");
        let rounding = if per_s < 999.0 { 0.0051 } else { 0.51 };
        assert!(per_s > 0.0, "seed {seed}, {place}: {places:?}");
        assert!((shown.2 - per_s).abs() < rounding, "seed {seed}, {place}: {places:?}");
    }
}

async fn check_sale(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let (users, iterations) = (random.random_range(2..9), random.random_range(1..3));
    let (errors, seats) = (random.random_range(0..users), random.random_range(1..6));
    let defect = random.random_bool(0.3).then_some(Defect::SellsForever);
    let (toy, out, turned_away) =
        (ToyShop::start(defect).await, folder_with(""), Arc::new(AtomicU64::new(0)));
    let is_refused = move |path: &str, body: &str| {
        path == "/v1/purchases" && body.contains("\"round") && turned_away.fetch_add(1, Relaxed) < errors
    };
    let url = proxy(&toy, is_refused, |_| {}).await;
    let flags =
        format!("--users {users} --iterations {iterations} --increase-rate 50 --events 1 --capacity {seats}");
    let logs = "--request-log requests.json --error-log errors.json";
    let (_, printed) = loadtest(&format!("sale {flags} {REPORTS} {logs} --host {url}"), out.path()).await;

    let mut places = in_reports(out.path());
    let per_s = places[0].1.2;
    let (line, table) =
        (numbers(after(&printed, "\nrequests ")), numbers(after(&printed, " POST /v1/purchases")));
    let (transactions, log) = (numbers(after(&printed, "buy a ticket")), text(out.path(), "requests.json"));
    let listed = printed.split_once("=== ERRORS").map_or(0.0, |(_, table)| numbers(table)[0]);
    let [logged, logged_errors] = [log.lines().count(), log.matches("\"success\":false").count()];
    places.extend([
        ("the terminal", (line[0], numbers(after(&printed, "\nerrors "))[0], line[2])),
        ("goose's table", (table[0], table[1], table[2])),
        ("goose's transactions and errors", (transactions[0], listed, transactions[2])),
        ("the request log", (logged as f64, logged_errors as f64, per_s)),
        (
            "the error log",
            (table[0], text(out.path(), "errors.json").matches(&url).count() as f64 / 2.0, per_s),
        ),
    ]);
    let count = users * iterations;
    assert_equal(seed, (count, errors), &places);

    let sold = if defect.is_some() { count - errors } else { seats.min(count - errors) };
    let figures = &json(out.path(), "r.json")["figures"];
    let last = figures["course"]["intervals"].as_array().unwrap().last().unwrap();
    assert_eq!([&figures["tickets"]["sold"], &last["tickets"]], [sold; 2], "seed {seed}");
    assert_eq!([&figures["tickets"]["oversold"], &last["oversold"]], [sold.saturating_sub(seats); 2]);
    let shown = [printed, text(out.path(), "r.md"), text(out.path(), "r.html")];
    let words = format!("sold {} for {seats} seat", ticketing_types::plural(sold, "ticket"));
    assert!(shown.iter().all(|text| text.contains(&words)), "seed {seed}");
}

async fn check_script(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    // Each step's code, request count and error count.
    let steps = [
        ("http.get(`${url}/?status=409`);", 1, 0),
        ("http.get(`${url}/?status=404`);", 1, 1),
        ("http.get(`${url}/?status=201`);", 1, 1),
        ("http.batch([url, ['OPTIONS', url], `${url}/?status=500`]);", 3, 1),
        ("http.get(`${url}/?status=302&location=/next`);", 2, 1),
        ("http.get(`${url}/?ms=60000`, { timeout: 10 });", 1, 1),
        ("http.get(url, { headers: { 'a b': 'is never sent' } });", 1, 1),
        ("await http.asyncRequest('PUT', `${url}/${__VU}/${__ITER}`); sleep(0.13);", 1, 0),
    ];
    let steps: Vec<_> = (0..random.random_range(2..7)).map(|_| steps[random.random_range(0..8)]).collect();
    let (vus, each) = (random.random_range(1..5), random.random_range(1..4));
    let out = folder_with(&format!(
        "import http from 'k6/http'; import {{ sleep }} from 'k6';
         import {{ textSummary }} from 'https://jslib.k6.io/k6-summary/0.0.2/index.js';
         const url = '{}';
         http.setResponseCallback(http.expectedStatuses(200, 409));
         export const options = {{ scenarios: {{ all: {{ executor: 'per-vu-iterations', vus: {vus}, iterations: {each} }} }} }};
         export const setup = () => {{ http.get(url, {{ tags: {{ name: '{NAME}' }} }}); }};
         export default async () => {{ {} }};
         export const handleSummary = (data) => {{ http.get(url); return {{ stdout: textSummary(data) }}; }};",
        echo_server().await,
        steps.iter().map(|step| step.0).collect::<String>()
    ));
    let (_, printed) = loadtest(&format!("run s.js {REPORTS} --summary-export e.json"), out.path()).await;

    let mut places = in_reports(out.path());
    let (line, export) = (numbers(after(&printed, "http_reqs.")), &json(out.path(), "e.json")["metrics"]);
    let exported = |metric: &str, field: &str| export[metric][field].as_f64().unwrap();
    places.extend([
        ("the terminal", (line[0], numbers(after(&printed, "http_req_failed."))[0], line[1])),
        (
            "the export",
            (
                exported("http_reqs", "count"),
                exported("http_req_failed", "passes"),
                exported("http_reqs", "rate"),
            ),
        ),
    ]);
    let sum = |of: fn(&(&str, u64, u64)) -> u64| steps.iter().map(of).sum::<u64>() * vus * each;
    assert_equal(seed, (sum(|step| step.1) + 1, sum(|step| step.2)), &places);

    let times = &json(out.path(), "r.json")["figures"]["total"]["ms"];
    for (ours, theirs) in [("avg", "avg"), ("min", "min"), ("p50", "med"), ("p95", "p(95)"), ("max", "max")] {
        assert!(
            (times[ours].as_f64().unwrap() - exported("http_req_duration", theirs)).abs() < 1e-6,
            "{ours}"
        );
    }
    let (page, markdown) = (text(out.path(), "r.html"), text(out.path(), "r.md"));
    assert!(page.contains("&#60;script&#62;alert(1)"));
    assert!(!page.contains("<script"));
    assert!(!page.contains("src="));
    assert!(markdown.contains(r"| GET | \<script\>alert(1)\</script\> \| \`x\` | 1 | 0 |"), "{markdown}");
    assert!(!page.contains(".invalid"), "the page names the server");
    assert!(page.contains("went to http://127.0.0.1:"), "the page names the server");
    assert_eq!(page.matches("<svg").count(), 4, "no chart is empty");
    assert_eq!(page.matches("d=\"\"").count(), 0, "no chart is empty");
}

#[thorough::only]
#[tokio::test]
async fn the_terminal_and_each_report_have_the_same_true_counts_rates_and_errors() {
    tokio::join!(for_each_at_once(0..SEEDS, check_sale), for_each_at_once(0..SEEDS, check_script));
}

#[tokio::test]
async fn exceptions_in_iterations_prevent_a_pass_but_not_the_status_0() {
    for_each_at_once([(0, 5, "pass", 0), (2, 5, "unknown", 0), (2, 6, "fail", 99)], async |case| {
        let (thrown, wanted, verdict, status) = case;
        let out = folder_with(&format!(
            "export const options = {{ iterations: 5, thresholds: {{ iterations: ['count=={wanted}'] }} }};
             export default () => {{ if (__ITER < {thrown}) throw new Error('broken'); }};"
        ));
        let (exit, printed) =
            loadtest(&format!("run s.js {REPORTS} --summary-export e.json"), out.path()).await;
        let names = ["r.html", "r.md", "r.json", "e.json"];
        assert_eq!(exit, Some(status));
        assert_eq!(consistent_result(out.path(), &names).result(), (verdict, Some(status)));
        for shown in names.map(|name| text(out.path(), name)).iter().chain([&printed]) {
            assert_eq!(shown.contains("2 of 5 iterations ended with an exception"), thrown > 0, "{shown}");
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_script_does_not_pass_if_the_metrics_omit_a_request_that_was_never_answered() {
    // It accepts connections, and never responds.
    let frozen = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("'http://{}'", frozen.local_addr().unwrap());
    let cases = [
        (format!("http.get({url})"), "unknown", "omit 1 request whose"),
        (format!("http.batch([{url}, {url}])"), "unknown", "omit 2 requests whose"),
        (format!("http.asyncRequest('GET', {url})"), "unknown", "omit 1 request whose"),
        ("sleep(60)".to_owned(), "pass", "1 passed"),
    ];
    for_each_at_once(cases, async |(call, verdict, reason)| {
        let out = tempfile::tempdir().unwrap();
        let script = format!(
            "import http from 'k6/http';
             import {{ check, sleep }} from 'k6';
             const one = {{ executor: 'per-vu-iterations', maxDuration: '5s', gracefulStop: '0s' }};
             export const options = {{ scenarios: {{ one }}, thresholds: {{ checks: ['rate==1'] }} }};
             export default () => {{ check(1, {{ began: () => true }}); {call}; }};"
        );
        std::fs::write(out.path().join("s.js"), script).unwrap();
        let (status, _) = loadtest("run s.js --report-file r.json", out.path()).await;
        let result = &json(out.path(), "r.json")["result"];
        assert_eq!(status, Some(0), "as under k6");
        assert_eq!(result["verdict"], verdict, "{call}");
        assert!(result["reason"].as_str().unwrap().contains(reason), "{result}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_report_of_an_earlier_release_is_still_a_baseline_and_can_be_rendered() {
    let (toy, out) = (ToyShop::start(None).await, folder_with(""));
    loadtest(&format!("{SALE} --report-file r.json --notes <b>before --host {}", toy.base()), out.path())
        .await;
    let mut old = json(out.path(), "r.json");
    assert_eq!(old["raw_metrics"]["requests"]["POST /v1/purchases"]["method"], "Post");
    old.as_object_mut().unwrap().remove("figures");
    std::fs::write(out.path().join("old.json"), old.to_string()).unwrap();

    let words =
        format!("sale --users 3 --iterations 1 --baseline-file old.json {REPORTS} --host {}", toy.base());
    assert_eq!(loadtest(&words, out.path()).await.0, Some(0));
    assert!(text(out.path(), "r.html").contains("data-head=\"requests\">3<small>+1</small>"));
    let page = text(out.path(), "r.html");
    let rate = after(&page, "data-head=\"per second\">").split_once("<td").unwrap().0;
    assert!(!rate.contains("<small>"), "the old rate may be from whole seconds: {rate}");
    assert!(!after(&text(out.path(), "r.md"), "| Aggregated |").lines().next().unwrap().ends_with(") |"));
    assert_eq!(loadtest("sale --render-report old.json --report-file old.html", out.path()).await.0, Some(0));
    let page = text(out.path(), "old.html");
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
