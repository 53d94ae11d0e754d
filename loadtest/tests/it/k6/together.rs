//! Meeting points: requests with the tag `together`.

use std::sync::{Arc, Mutex};

use axum::extract::{Path, State};
use axum::http::{Method, Uri};
use serde_json::Value;
use tokio::sync::Barrier;

use super::script;
use crate::{for_each_at_once, loadtest};

/// The requests that a server has received.
type Log = Arc<Mutex<Vec<String>>>;

/// Starts a server whose `/meet` responds only once `group` requests to it are in flight.
async fn server(group: usize) -> (String, Log) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, log) = (format!("http://{}", listener.local_addr().unwrap()), Log::default());
    let barrier = Arc::new(Barrier::new(group));
    let answer = async move |State(log): State<Log>,
                             method: Method,
                             uri: Uri,
                             Path(path): Path<String>,
                             _body: String| {
        log.lock().unwrap().push(format!("{method} {uri}"));
        if path == "meet" {
            barrier.wait().await;
        }
    };
    let routes = axum::Router::new().route("/{path}", axum::routing::any(answer));
    let unknown = async |State(log): State<Log>, uri: Uri| log.lock().unwrap().push(format!("unknown {uri}"));
    tokio::spawn(axum::serve(listener, routes.fallback(unknown).with_state(Arc::clone(&log))).into_future());
    (url, log)
}

struct Run {
    text: String,
    summary: Value,
    requests: Vec<String>,
}

/// Runs a script that can call `send(path, together)`. Meeting points get a timeout too long to be reached.
async fn run(scenario: &str, code: &str, group: usize) -> Run {
    run_to_status(scenario, code, group, 0).await
}

async fn run_to_status(scenario: &str, code: &str, group: usize, status: i32) -> Run {
    let (url, log) = server(group).await;
    let folder = script(&format!(
        "export const options = {{ scenarios: {{ rush: {{ executor: 'per-vu-iterations', maxDuration: '60s', {scenario} }} }} }};
         const request = (path, together) => ['POST', (path.includes(':') ? '' : '{url}/') + path, __VU === 2 ? null : 'one', {{ tags: {{ together }} }}];
         const send = (path, together = '') => http.request(...request(path, together));
         {code}"
    ));
    let (exit, text) = loadtest("run s.js --summary-export s.json --together-limit 1h", folder.path()).await;
    assert_eq!(exit, Some(status));
    let summary = std::fs::read_to_string(folder.path().join("s.json")).unwrap().parse().unwrap();
    Run { text, summary, requests: log.lock().unwrap().clone() }
}

impl Run {
    /// Returns a meeting point's number of groups, of sent requests, and of peak in-flight requests.
    fn overlap_stats(&self, name: &str) -> [u64; 3] {
        let point = self.summary["meeting_points"].as_array().unwrap().iter().find(|it| it["name"] == name);
        ["groups", "sent", "open_at_once"].map(|figure| point.unwrap()[figure].as_u64().unwrap())
    }
}

#[tokio::test]
async fn requests_wait_for_the_last_vu_and_the_server_sees_no_extra_request() {
    // The VUs are staggered, so a request that did not wait would overtake another VU's login.
    let code = "export default () => { sleep(__VU / 20); send('login'); send('meet', 'buy'); };";
    let run = run("vus: 5, iterations: 2", code, 5).await;
    let round = [["POST /login"; 5], ["POST /meet"; 5]].concat();
    assert_eq!(run.requests, round.repeat(2));
    assert_eq!(run.overlap_stats("buy"), [2, 10, 5]);
    assert!(run.text.contains("\"buy\" of scenario rush\n    ✓ 10 requests left in 2 groups, each within "));
    assert!(run.text.contains("; 5 were open at once"));
    assert!(!run.text.contains("WARN"));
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
    let times = run.text.lines().filter_map(|line| line.split_once(">> ")?.1.split_once(' '));
    let (called, answered): (Vec<u64>, Vec<u64>) = times
        .map(|(called, answered)| (called.parse::<u64>().unwrap(), answered.parse::<u64>().unwrap()))
        .unzip();
    let since_last_call_ms = (answered.iter().max().unwrap() - called.iter().max().unwrap() + 1) as f64;
    for metric in ["http_req_duration", "http_req_blocked"] {
        assert!(run.summary["metrics"][metric]["max"].as_f64().unwrap() <= since_last_call_ms, "{metric}");
    }
}

#[thorough::only]
#[tokio::test]
async fn the_wait_is_not_part_of_the_timeout_of_a_request() {
    let code = "export default () => {
        sleep(6 * (__VU - 1));
        const [method, url, body, params] = request('meet', 'buy');
        console.log('status', http.request(method, url, body, { ...params, timeout: '5s' }).status);
      };";
    assert_eq!(run("vus: 2", code, 2).await.text.matches("status 200").count(), 2);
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
    assert_eq!([run.overlap_stats("setup"), run.overlap_stats("buy")], [[1, 16, 16]; 2]);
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
    assert_eq!([run.overlap_stats("odd"), run.overlap_stats("even")], [[1, 2, 2]; 2]);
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
    let run = run_to_status(scenario, code, 1, 108).await;
    assert!(run.overlap_stats("buy")[0] > 1, "a group has left before the VU has ended");
}

#[tokio::test]
async fn the_wait_has_a_limit() {
    let code = "export default () => { if (__VU === 1) sleep(600); send('buy', 'buy'); if (__VU === 2) \
        exec.test.abort(); };";
    let folder = script(&format!(
        "export const options = {{ vus: 2, iterations: 2 }};
         const send = (path, together) => http.get('{}/' + path, {{ tags: {{ together }} }}); {code}",
        server(1).await.0
    ));
    let (status, text) = loadtest("run s.js --together-limit 200ms", folder.path()).await;
    assert_eq!(status, Some(108));
    assert!(text.contains("1 of 1 groups left before all VUs arrived (--together-limit)"));
}

#[tokio::test]
async fn a_stopped_test_sends_no_request_that_waits() {
    let (url, log) = server(1).await;
    let folder = script(&format!(
        "export const options = {{ vus: 9, iterations: 9 }};
         export const teardown = () => sleep(0.3);
         export default () => {{
           if (__VU === 1) {{ sleep(0.3); exec.test.abort(); }}
           http.get('{url}/buy', {{ tags: {{ together: 'buy' }} }});
         }};"
    ));
    assert_eq!(loadtest("run s.js --together-limit 1h", folder.path()).await.0, Some(108));
    assert_eq!(*log.lock().unwrap(), [""; 0]);
}

#[tokio::test]
async fn a_run_without_overlap_says_that_it_proves_nothing() {
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let down = format!("export default () => send('http://{}', 'buy');", closed.local_addr().unwrap());
    let alone = "export default () => send('buy', 'buy'); export const handleSummary = () => ({});";
    let cases = [("vus: 3", &*down, [1, 0, 0]), ("iterations: 2", alone, [2, 2, 1])];
    for_each_at_once(cases, async |(scenario, code, overlap_stats)| {
        let run = run(scenario, code, 1).await;
        assert_eq!(run.overlap_stats("buy"), overlap_stats);
        assert!(run.text.contains("no requests overlapped, so this run proves nothing about a race"));
    })
    .await;
}

#[tokio::test]
async fn an_overlap_in_an_earlier_step_is_enough_but_one_in_setup_is_not() {
    let earlier = "export const setup = () => void send('alone', 'cart');
        export default () => { send('meet', 'cart'); if (__VU === 1) send('pay', 'pay'); };";
    let in_setup = "export const setup = () => void http.batch(Array(2).fill(request('meet', 'cart')));
        export default () => { if (__VU === 1) send('pay', 'pay'); };";
    for_each_at_once([(earlier, false), (in_setup, true)], async |(code, warns)| {
        assert_eq!(run("vus: 2", code, 2).await.text.contains("proves nothing"), warns);
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn requests_still_waiting_when_their_scenario_ends_are_counted() {
    let code = "export default () => (__VU === 1 ? sleep(600) : send('buy', 'buy'));";
    // The VUs must reach their requests in this time, also if the machine stalls for 2 seconds.
    let run = run("vus: 4, maxDuration: '4s', gracefulStop: '0s'", code, 1).await;
    assert_eq!(run.summary["meeting_points"][0]["requests"], 3);
}

#[thorough::only]
#[tokio::test]
async fn an_arrival_rate_does_not_wait_for_its_idle_vus() {
    let scenario = "executor: 'constant-arrival-rate', maxDuration: undefined, rate: 2, duration: '1s', \
        preAllocatedVUs: 9";
    let run = run(scenario, "export default () => send('buy', 'buy');", 1).await;
    assert_eq!(run.overlap_stats("buy")[1], 3);
}
