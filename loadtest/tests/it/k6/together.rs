//! Meeting points: a request with the tag `together` waits for the other virtual users (VUs). Requests with
//! the same tag value are then sent as one group, so that they overlap on the server.

use std::sync::{Arc, Mutex};

use axum::extract::{Path, State};
use axum::http::{Method, Uri};
use serde_json::Value;
use tokio::sync::Barrier;

use super::write_script;
use crate::{closed_port, exit, for_each_concurrent, loadtest, spawn_server};

/// The requests that a server has received.
type Log = Arc<Mutex<Vec<String>>>;

/// Starts a server whose `/meet` responds only once `barrier_size` requests to it are in flight.
async fn start_server(barrier_size: usize) -> (String, Log) {
    let log = Log::default();
    let barrier = Arc::new(Barrier::new(barrier_size));
    let handler = async move |State(log): State<Log>,
                              method: Method,
                              uri: Uri,
                              Path(path): Path<String>,
                              _body: String| {
        log.lock().unwrap().push(format!("{method} {uri}"));
        if path == "meet" {
            barrier.wait().await;
        }
    };
    let routes = axum::Router::new().route("/{path}", axum::routing::any(handler));
    let unknown = async |State(log): State<Log>, uri: Uri| log.lock().unwrap().push(format!("unknown {uri}"));
    let url = spawn_server(routes.fallback(unknown).with_state(Arc::clone(&log))).await;
    (url, log)
}

struct Run {
    output: String,
    /// The file that `--summary-export` wrote.
    summary: Value,
    /// The requests that the server received, in order.
    requests: Vec<String>,
}

/// A meeting point's figures in the summary.
#[derive(Debug, PartialEq)]
struct OverlapStats {
    groups: u64,
    sent: u64,
    /// The peak number of in-flight requests.
    open_at_once: u64,
}

/// Runs a script that can call `send(path, together)`. Meeting points get a timeout too long to be reached.
/// `scenario` adds to or overrides the scenario's options, and `barrier_size` goes to [`start_server`].
async fn run(scenario: &str, code: &str, barrier_size: usize) -> Run {
    run_expecting(scenario, code, barrier_size, exit::OK).await
}

/// Like [`run`], but expects this exit status.
async fn run_expecting(scenario: &str, code: &str, barrier_size: usize, expected_status: i32) -> Run {
    let (url, log) = start_server(barrier_size).await;
    let folder = write_script(&format!(
        "export const options = {{ scenarios: {{ rush: {{ executor: 'per-vu-iterations', maxDuration: '60s', {scenario} }} }} }};
         const request = (path, together) => ['POST', (path.includes(':') ? '' : '{url}/') + path, __VU === 2 ? null : 'one', {{ tags: {{ together }} }}];
         const send = (path, together = '') => http.request(...request(path, together));
         {code}"
    ));
    let (status, output) =
        loadtest("run s.js --summary-export s.json --together-limit 1h", folder.path()).await;
    assert_eq!(status, Some(expected_status));

    let summary = std::fs::read_to_string(folder.path().join("s.json")).unwrap().parse().unwrap();
    Run { output, summary, requests: log.lock().unwrap().clone() }
}

impl Run {
    /// Returns the figures of the meeting point `name`.
    fn overlap_stats(&self, name: &str) -> OverlapStats {
        let points = self.summary["meeting_points"].as_array().unwrap();
        let point = points.iter().find(|point| point["name"] == name).unwrap();
        let figure = |field: &str| point[field].as_u64().unwrap();
        OverlapStats { groups: figure("groups"), sent: figure("sent"), open_at_once: figure("open_at_once") }
    }
}

#[tokio::test]
async fn requests_wait_for_the_last_vu_and_the_server_sees_no_extra_request() {
    // The VUs are staggered, so a request that did not wait would overtake another VU's login.
    let code = "export default () => { sleep(__VU / 20); send('login'); send('meet', 'buy'); };";
    let run = run("vus: 5, iterations: 2", code, 5).await;
    let round = [["POST /login"; 5], ["POST /meet"; 5]].concat();
    assert_eq!(run.requests, round.repeat(2));
    assert_eq!(run.overlap_stats("buy"), OverlapStats { groups: 2, sent: 10, open_at_once: 5 });
    assert!(
        run.output.contains("\"buy\" of scenario rush\n    ✓ 10 requests left in 2 groups, each within ")
    );
    assert!(run.output.contains("; 5 were open at once"));
    assert!(!run.output.contains("WARN"));
}

#[tokio::test]
async fn the_wait_is_not_part_of_the_time_of_a_request() {
    let code = "export default () => {
        sleep((__VU - 1) / 2);
        const called = Date.now();
        send('meet', 'buy');
        console.log('>>', called, Date.now());
      };";
    let run = run("vus: 2", code, 2).await;
    let times = run.output.lines().filter_map(|line| line.split_once(">> ")?.1.split_once(' '));
    let (called, responded): (Vec<u64>, Vec<u64>) = times
        .map(|(called, responded)| (called.parse::<u64>().unwrap(), responded.parse::<u64>().unwrap()))
        .unzip();
    // Add 1 ms, because `Date.now` truncates to whole milliseconds.
    let since_last_call_ms = (responded.iter().max().unwrap() - called.iter().max().unwrap() + 1) as f64;
    for metric in ["http_req_duration", "http_req_blocked"] {
        assert!(run.summary["metrics"][metric]["max"].as_f64().unwrap() <= since_last_call_ms, "{metric}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_wait_is_not_part_of_the_timeout_of_a_request() {
    let code = "export default () => {
        sleep(6 * (__VU - 1));
        const [method, url, body, params] = request('meet', 'buy');
        console.log('status', http.request(method, url, body, { ...params, timeout: '5s' }).status);
      };";
    assert_eq!(run("vus: 2", code, 2).await.output.matches("status 200").count(), 2);
}

#[tokio::test]
async fn a_batch_and_asynchronous_requests_leave_in_one_group_also_in_setup() {
    let code = "
        const eight = (together) => Array(8).fill(request('meet', together));
        export const setup = () => void http.batch([...eight('setup'), ...eight('setup')]);
        export default async () => {
          if (__VU === 1) http.batch(eight('buy'));
          else await Promise.all(eight('buy').map((one) => http.asyncRequest(...one)));
        };";
    let run = run("vus: 2", code, 16).await;
    let expected = OverlapStats { groups: 1, sent: 16, open_at_once: 16 };
    assert_eq!(run.overlap_stats("setup"), expected);
    assert_eq!(run.overlap_stats("buy"), expected);
}

#[tokio::test]
async fn a_vu_that_fails_ends_or_has_another_value_blocks_no_other() {
    let code = "export default () => {
        if (__VU === 1) throw 1;
        if (__VU === 2) return;
        if (__VU === 3) { http.asyncRequest(...request('dropped', 'even')); throw 1; }
        send('meet', __VU % 2 ? 'odd' : 'even');
      };";
    let run = run("vus: 7", code, 2).await;
    let expected = OverlapStats { groups: 1, sent: 2, open_at_once: 2 };
    assert_eq!(run.overlap_stats("odd"), expected);
    assert_eq!(run.overlap_stats("even"), expected);
    assert_eq!(run.requests, ["POST /meet"; 4]);
}

#[tokio::test]
async fn a_vu_that_fails_in_each_iteration_blocks_no_other() {
    let code = "export default () => {
        if (__VU === 1) { sleep(0.05); throw 1; }
        if (__ITER === 2) exec.test.abort();
        send('meet', 'buy');
      };";
    let scenario = "executor: 'constant-vus', maxDuration: undefined, vus: 3, duration: '60s'";
    let run = run_expecting(scenario, code, 1, exit::K6_ABORTED).await;
    assert!(run.overlap_stats("buy").groups > 1, "groups must not wait for the failing VU");
}

#[tokio::test]
async fn the_wait_has_a_limit() {
    let code = "export default () => { if (__VU === 1) sleep(600); send('buy', 'buy'); if (__VU === 2) \
        exec.test.abort(); };";
    let folder = write_script(&format!(
        "export const options = {{ vus: 2, iterations: 2 }};
         const send = (path, together) => http.get('{}/' + path, {{ tags: {{ together }} }}); {code}",
        start_server(1).await.0
    ));
    let (status, output) = loadtest("run s.js --together-limit 200ms", folder.path()).await;
    assert_eq!(status, Some(exit::K6_ABORTED));
    assert!(output.contains("1 of 1 groups left before all VUs arrived (--together-limit)"));
}

#[tokio::test]
async fn a_stopped_test_sends_no_request_that_waits() {
    let (url, log) = start_server(1).await;
    let folder = write_script(&format!(
        "export const options = {{ vus: 9, iterations: 9 }};
         export const teardown = () => sleep(0.3);
         export default () => {{
           if (__VU === 1) {{ sleep(0.3); exec.test.abort(); }}
           http.get('{url}/buy', {{ tags: {{ together: 'buy' }} }});
         }};"
    ));
    let (status, _) = loadtest("run s.js --together-limit 1h", folder.path()).await;
    assert_eq!(status, Some(exit::K6_ABORTED));
    assert_eq!(*log.lock().unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn a_run_without_overlap_says_that_it_proves_nothing() {
    let (_socket, closed_url) = closed_port();
    let down = format!("export default () => send('{closed_url}', 'buy');");
    let alone = "export default () => send('buy', 'buy'); export const handleSummary = () => ({});";
    let cases = [
        ("vus: 3", &*down, OverlapStats { groups: 1, sent: 0, open_at_once: 0 }),
        ("iterations: 2", alone, OverlapStats { groups: 2, sent: 2, open_at_once: 1 }),
    ];

    for_each_concurrent(cases, async |(scenario, code, overlap_stats)| {
        let run = run(scenario, code, 1).await;
        assert_eq!(run.overlap_stats("buy"), overlap_stats);
        assert!(run.output.contains("no requests overlapped, so this run proves nothing about a race"));
    })
    .await;
}

#[tokio::test]
async fn an_overlap_in_an_earlier_step_is_enough_but_one_in_setup_is_not() {
    let earlier = "export const setup = () => void send('alone', 'cart');
        export default () => { send('meet', 'cart'); if (__VU === 1) send('pay', 'pay'); };";
    let in_setup = "export const setup = () => void http.batch(Array(2).fill(request('meet', 'cart')));
        export default () => { if (__VU === 1) send('pay', 'pay'); };";
    for_each_concurrent([(earlier, false), (in_setup, true)], async |(code, warns)| {
        assert_eq!(run("vus: 2", code, 2).await.output.contains("proves nothing"), warns);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn requests_still_waiting_when_their_scenario_ends_are_counted() {
    let code = "export default () => (__VU === 1 ? sleep(600) : send('buy', 'buy'));";
    // The VUs must reach their requests in this time, even if the machine stalls for 2 seconds.
    let run = run("vus: 4, maxDuration: '4s', gracefulStop: '0s'", code, 1).await;
    assert_eq!(run.summary["meeting_points"][0]["requests"], 3);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_arrival_rate_does_not_wait_for_its_idle_vus() {
    let scenario = "executor: 'constant-arrival-rate', maxDuration: undefined, rate: 2, duration: '1s', \
        preAllocatedVUs: 9";
    let run = run(scenario, "export default () => send('buy', 'buy');", 1).await;
    // Iterations start at 0, 0.5 and 1 seconds.
    assert_eq!(run.overlap_stats("buy").sent, 3);
}
