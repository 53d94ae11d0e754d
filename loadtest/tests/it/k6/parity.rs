//! The same script gives the same result under `loadtest run` and under the real k6.
//!
//! Each run is reduced to [`Facts`], which are compared with those recorded from k6.

use std::path::Path;

use serde_json::Value;
use tokio::process::Command;

use super::recorded::{Facts, assert_like_k6, case_key};
use super::{echo_server, write_script};
use crate::{closed_port, exit, for_each_concurrent};

/// Name prefixes of the metrics that depend on timing or on the HTTP client.
const NOT_COMPARED: [&str; 2] = ["vus", "data_"];

/// Checks the exit status, and compares the facts that `is_compared` selects with those of k6.
pub(super) async fn assert_same(script: &Path, flags: &str, status: i32, is_compared: fn(&str) -> bool) {
    let compared = async |program: &mut Command| {
        facts(program, script, flags, status).await.into_iter().filter(|fact| is_compared(fact)).collect()
    };
    let ours = compared(testkit::command(env!("CARGO_BIN_EXE_loadtest")).arg("run")).await;
    assert_like_k6(&case_key(script, flags, status), &ours, async |mut k6| compared(&mut k6).await).await;
}

/// Returns the lines that the script has marked with `>>`, and the exported summary without its times.
async fn facts(program: &mut Command, script: &Path, flags: &str, expected_status: i32) -> Facts {
    let export = tempfile::NamedTempFile::new().unwrap();
    program.args(["--no-usage-report", "--quiet", "--summary-export"]).args([export.path(), script]);
    let (status, output) = crate::run(program.args(flags.split_whitespace()).kill_on_drop(true)).await;
    assert_eq!(status, Some(expected_status), "{program:?}: {}", case_key(script, flags, expected_status));

    // The init code runs a different number of times, so repeated lines count once.
    let mut facts: Facts =
        output.lines().filter_map(|line| Some(line.split_once(">> ")?.1.to_owned())).collect();

    // If a run ends without a summary, k6's export is empty, and ours has a result but no metrics.
    let export = std::fs::read_to_string(export.path()).unwrap().parse::<Value>();
    let Some(summary) = export.ok().filter(|export| export.get("metrics").is_some()) else { return facts };
    facts.extend(["root_group", "setup_data"].map(|part| format!("{part} {}", summary[part])));

    for (name, values) in summary["metrics"].as_object().unwrap() {
        if NOT_COMPARED.iter().any(|prefix| name.starts_with(prefix)) {
            continue;
        }
        // Rates and durations vary between runs, so only their presence is compared.
        let is_timed =
            values.get("avg").is_some() && (name.starts_with("http_") || name.contains("_duration"));
        facts.extend(values.as_object().unwrap().iter().map(|(stat, value)| match value.as_f64() {
            Some(_) if stat == "rate" || (is_timed && stat != "count") => format!("{name} {stat}"),
            Some(number) => format!("{name} {stat} {number:.6}"),
            None => format!("{name} {stat} {value}"),
        }));
    }
    facts
}

/// Compares a checked-in script's results with those of k6.
async fn assert_same_file(name: &str, status: i32) {
    let (_socket, closed_url) = closed_port();
    let server = echo_server().await;
    let flags = format!("-e BASE_URL={server} -e CLOSED_URL={closed_url} -e WORD=a=b,c");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/k6/scripts").join(name);

    assert_same(&file, &flags, status, |_| true).await;
}

/// Each case has code, flags and an exit status.
async fn assert_same_code(cases: impl IntoIterator<Item = (String, &str, i32)>) {
    let check = async |(code, flags, status): (String, &str, i32)| {
        assert_same(&write_script(&code).path().join("s.js"), flags, status, |_| true).await;
    };
    for_each_concurrent(cases, check).await;
}

#[tokio::test]
async fn a_server_gets_the_same_requests() {
    assert_same_file("requests.js", exit::OK).await;
}

#[tokio::test]
async fn a_script_gets_the_same_responses() {
    assert_same_file("responses.js", exit::OK).await;
}

#[tokio::test]
async fn the_same_cookies_are_stored_and_sent() {
    assert_same_file("cookies.js", exit::OK).await;
}

#[tokio::test]
async fn cookies_last_for_the_same_iterations() {
    let cases = [false, true].map(|keeps_cookies| {
        let code = format!(
            "export const options = {{ iterations: 2, noCookiesReset: {keeps_cookies} }};
             const url = 'http://shop.test';
             const jars = [new http.CookieJar()];
             export const setup = () => void http.cookieJar().set(url, 'seat', 'setup');
             export default () => {{
               jars.push(http.cookieJar());
               console.log('>>', __ITER, jars.map((jar) => jar.cookiesForURL(url)));
               for (const jar of jars) jar.set(url, 'seat', 'A1');
             }};
             export const teardown = () => console.log('>> teardown', http.cookieJar().cookiesForURL(url));"
        );
        (code, "", exit::OK)
    });
    assert_same_code(cases).await;
}

#[tokio::test]
async fn checks_and_groups_count_the_same() {
    assert_same_file("core.js", exit::OK).await;
}

#[tokio::test]
async fn metrics_and_thresholds_have_the_same_values() {
    assert_same_file("metrics.js", exit::K6_THRESHOLDS).await;
}

#[tokio::test]
async fn the_life_cycle_passes_the_same_data() {
    assert_same_file("life-cycle.js", exit::OK).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn modules_return_the_same_and_a_later_scenario_reuses_the_vu() {
    assert_same_file("modules.js", exit::OK).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn executors_start_drop_and_interrupt_the_same_iterations_against_a_slow_server() {
    assert_same_file("executors.js", exit::OK).await;
}

/// Each case has options, flags and an exit status.
async fn assert_same_options(iteration_s: f64, cases: &[(&str, &str, i32)]) {
    let code = |options| {
        format!("export const options = {{ {options} }}; export default () => sleep({iteration_s});")
    };
    assert_same_code(cases.iter().map(|&(options, flags, status)| (code(options), flags, status))).await;
}

/// An iteration is longer than the test, so each VU runs exactly one.
#[tokio::test]
#[ignore = "slow"]
async fn options_and_flags_with_a_duration_mean_the_same() {
    let cases = [
        ("vus: 2, duration: '3s'", "", exit::OK),
        ("vus: 2, stages: [{ duration: '3s', target: 2 }]", "", exit::OK),
        ("scenarios: { a: { executor: 'per-vu-iterations' } }", "--vus 3 --duration 3s", exit::OK),
        ("iterations: 9", "--stage 0s:2 --stage 3s:2", exit::OK),
    ];
    assert_same_options(3.5, &cases).await;
}

#[tokio::test]
async fn options_and_flags_mean_the_same() {
    let cases = [
        ("vus: 2, duration: '1m'", "--iterations 2", exit::OK),
        ("", "-e K6_VUS=2 -e K6_ITERATIONS=2", exit::OK),
        ("vus: 3, iterations: 2", "", exit::K6_OPTIONS),
        ("duration: 'soon'", "", exit::K6_OPTIONS),
        ("duration: 30", "", exit::K6_OPTIONS),
        ("duration: '1s', stages: [{ duration: '1s', target: 1 }]", "", exit::K6_OPTIONS),
        ("scenarios: { a: { executor: 'shared-iterations', exec: 'missing' } }", "", exit::K6_OPTIONS),
        ("thresholds: { missing: ['count==0'] }", "", exit::K6_OPTIONS),
        ("thresholds: { iterations: ['p(95)<1'] }", "", exit::K6_OPTIONS),
        ("", "--duration 1", exit::K6_OTHER),
    ];
    assert_same_options(0.0, &cases).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_test_ends_early_with_the_same_status() {
    let cases = [
        ("throw new Error('init');", exit::K6_SCRIPT),
        ("export function setup() { throw 1; }", exit::K6_SCRIPT),
        ("export const setup = () => 'throw';", exit::K6_SCRIPT),
        (
            "export const options = { setupTimeout: '200ms' }; export function setup() { for (;;); }",
            exit::K6_SETUP_TIMEOUT,
        ),
        (
            "export const options = { teardownTimeout: '4s' }; export const setup = () => 600;",
            exit::K6_TEARDOWN_TIMEOUT,
        ),
        ("export function setup() { exec.test.abort(); }", exit::K6_ABORTED),
        (
            "export default () => { try { exec.test.abort('no'); } catch { console.log('>> caught'); } };",
            exit::K6_ABORTED,
        ),
        ("export default () => exec.test.fail('no');", exit::K6_MARKED_FAILED),
        (
            "export default () => { Promise.reject(1); setTimeout(() => console.log('>> late'), 500); };",
            exit::OK,
        ),
        (
            "const values = [null, undefined, 'text', { a: 1 }, Symbol('s'), 1n];
             export const options = { iterations: values.length };
             export default () => { console.log('>>', __ITER); throw values[__ITER]; };",
            exit::OK,
        ),
        ("export function handleSummary() { throw 1; }", exit::OK),
        (
            "const rule = { threshold: 'count<1', abortOnFail: true };
             export const options = { duration: '10m', thresholds: { iterations: [rule] } };
             export default () => sleep(600 * __ITER);",
            exit::K6_THRESHOLDS,
        ),
    ];
    // Each case gets this `teardown`. The result of `setup` makes it throw, or sleep that many seconds.
    let teardown = "export function teardown(data) { console.log('>> teardown'); \
        if (data === 'throw') throw 1; sleep(data); }";
    assert_same_code(cases.map(|(code, status)| (format!("{code}\n{teardown}"), "", status))).await;
}
