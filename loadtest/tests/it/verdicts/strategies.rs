//! Several strategies get one verdict, and a run ends in the same way, whichever command sends the buyers.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use serde_json::Value;
use ticketing_types::header::{FAULT, LOCK_STRATEGY};
use tokio::process::Command;
use tokio::sync::watch;

use crate::proxy::forward;
use crate::toy::{Defect, ToyShop};
use crate::{
    closed_port, command, exit, for_each_concurrent, has_phrase, has_row, real_shop, run, spawn_server,
};

/// A command that sends 6 buyers for 2 seats, and its JSON report.
type Entry = (&'static str, &'static str);

const COMPARE: Entry = ("compare --buyers 6 --capacity 2 --no-storm", "report.json");
const SCRIPT: Entry = ("compare --script s.js -e BUYERS=6 -e SEATS=2", "script.json");
const SALE: Entry = (
    "sale --users 6 --increase-rate 1000 --iterations 1 --events 1 --capacity 2 --report-file sale.json",
    "sale.json",
);

/// Sends its buyers for an event that is named after the strategy.
const BUYERS: &str = "import http from 'k6/http';
    export const options = { scenarios: { all: { executor: 'per-vu-iterations', vus: +__ENV.BUYERS, iterations: 1 } } };
    const post = (path, body) => http.post(__ENV.BASE_URL + path, JSON.stringify(body),
      { headers: { 'Content-Type': 'application/json', 'Idempotency-Key': crypto.randomUUID() } });
    export const setup = () => post('/v1/events',
      { id: crypto.randomUUID(), name: `For ${__ENV.STRATEGY} buyers`, capacity: +__ENV.SEATS, price: { amount_minor: 1, currency: 'EUR' } }).json('id');
    export default (event_id) => {
      post('/v1/purchases', { buyer: `b-${__VU}`, items: [{ event_id, quantity: 1 }], card: 'card_ok' });
    };";

fn start((args, _): Entry, flags: &str, dir: &Path) -> Command {
    std::fs::write(dir.join("s.js"), BUYERS).unwrap();
    command(&format!("{args} --charge-strategy unique {flags}"), dir)
}

/// Returns the report's verdict and exit status.
fn reported((_, file): Entry, dir: &Path) -> (String, Option<i32>) {
    let report: Value = serde_json::from_slice(&std::fs::read(dir.join(file)).unwrap()).unwrap();
    let result = &report.get(0).unwrap_or(&report)["result"];
    (result["verdict"].as_str().unwrap().to_owned(), result["exit_status"].as_i64().map(|it| it as i32))
}

/// Starts a proxy behind which `none` oversells, and the `roomy` strategy has seats for all.
///
/// Each round begins with a probe. The receiver counts them, and probe number `held` gets no response.
async fn proxy(shop: &str, roomy: &'static str, held: usize) -> (String, watch::Receiver<usize>) {
    let (client, shop) = (testkit::http_client(), shop.to_owned());
    let probes = Arc::new(watch::Sender::new(0));
    let receiver = probes.subscribe();
    let routes = axum::Router::new().fallback(async move |request: Request| {
        let (mut head, body) = request.into_parts();
        let mut body = to_bytes(body, usize::MAX).await.unwrap();
        if head.method == "POST" && head.uri == "/v1/events" {
            let mut event: Value = serde_json::from_slice(&body).unwrap();
            if event["name"] == "Probe" {
                probes.send_modify(|count| *count += 1);
                if *probes.borrow() == held {
                    std::future::pending::<()>().await;
                }
            } else if event["name"].as_str().unwrap().contains(&format!(" {roomy} ")) {
                event["capacity"] = 1000.into();
                body = event.to_string().into();
                head.headers.remove("content-length");
            }
        }
        match head.headers.get(LOCK_STRATEGY) {
            Some(strategy) if strategy == "none" => {
                head.headers.insert(FAULT, "inventory.critical-section=delay=100ms".parse().unwrap());
            }
            // The buyers then await their responses together.
            Some(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            None => {}
        }
        forward(client, shop, Request::from_parts(head, Body::from(body))).await
    });
    (spawn_server(routes).await, receiver)
}

#[tokio::test]
#[ignore = "slow"]
async fn the_worst_strategy_decides_and_a_named_one_must_run() {
    let target = real_shop().await;
    // (flags, the strategy whose buyers do not compete, verdict, exit status). This shop has no Redis.
    let table = [
        ("none,raft", "", "pass", exit::OK),
        ("none,raft --strict", "", "pass", exit::OK),
        ("none", "", "damage", exit::OK),
        ("atomic", "atomic", "untested", exit::UNKNOWN),
        ("none,raft,atomic", "atomic", "untested", exit::OK),
        ("none,raft,atomic --strict", "atomic", "untested", exit::UNKNOWN),
        ("atomic,redis-checked", "", "untested", exit::UNKNOWN),
        ("atomic,redis-checked --strict", "", "untested", exit::UNKNOWN),
        ("redis-checked", "", "incomplete", exit::ERROR),
        ("all --strict", "", "pass", exit::OK),
    ];
    for (flags, roomy, verdict, status) in table {
        let (url, _) = proxy(target.shop.base(), roomy, usize::MAX).await;
        for_each_concurrent([COMPARE, SCRIPT, SALE], async |entry| {
            testkit::repeat_until(&format!("{entry:?} says {verdict} for {flags}"), async || {
                let dir = tempfile::tempdir().unwrap();
                let flags = format!("--rounds 1 --strategies {flags} --target {url}");
                let (actual_status, output) = run(&mut start(entry, &flags, dir.path())).await;
                let (actual, reported_status) = reported(entry, dir.path());
                assert_eq!(reported_status, actual_status);
                assert!(output.contains(&format!("Result: {}, exit status", actual.to_uppercase())));

                // After a stall, a run may show less than expected, but never something else.
                let is_expected = actual == verdict && actual_status == Some(status);
                let shows_less = actual == "unknown" || (actual == "untested" && status == exit::OK);
                assert!(is_expected || shows_less, "{entry:?}, {flags}: {actual}, {actual_status:?}");
                is_expected.then_some(())
            })
            .await;
        })
        .await;
    }
}

#[tokio::test]
async fn ctrl_c_between_rounds_keeps_the_finished_ones() {
    let target = real_shop().await;
    // (entry, flags, the probe at which Ctrl-C comes, the row of the finished rounds)
    let table = [
        (
            COMPARE,
            "--strategies atomic --rounds 1 --experiments last-tickets,double-click",
            2,
            Some("atomic"),
        ),
        (COMPARE, "--strategies atomic --rounds 3", 3, Some("atomic")),
        (SCRIPT, "--strategies atomic --rounds 2", 2, Some("pass atomic 2 2 0")),
        (SCRIPT, "--strategies atomic,raft", 2, Some("pass atomic 2 2 0")),
        // Its warm-up has the first probe.
        (SALE, "--strategies atomic --rounds 3", 4, Some("atomic 0")),
        (COMPARE, "--strategies atomic", 1, None),
        (SCRIPT, "--strategies atomic", 1, None),
        (SALE, "--strategies atomic", 2, None),
        (SALE, "--strategy atomic", 1, None),
    ];
    for_each_concurrent(table, async |(entry, flags, held, row)| {
        testkit::repeat_until("the finished rounds pass", async || {
            let (url, mut probes) = proxy(target.shop.base(), "", held).await;
            let dir = tempfile::tempdir().unwrap();
            let mut command = start(entry, &format!("{flags} --target {url}"), dir.path());
            let process = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            probes.wait_for(|count| *count == held).await.unwrap();
            let end = testkit::end_of(process, Some("INT")).await;
            let output = String::from_utf8([end.stdout, end.stderr].concat()).unwrap();
            if end.status.code() == Some(exit::UNKNOWN) || has_row(&output, "untested atomic") {
                return None;
            }

            assert_eq!(end.status.code(), Some(exit::ERROR), "{output}");
            assert_eq!(reported(entry, dir.path()), ("incomplete".to_owned(), Some(exit::ERROR)));
            assert_eq!(output.contains("Result: INCOMPLETE, exit status 3."), row.is_some(), "{output}");
            match row {
                Some(row) => assert!(
                    has_row(&output, row) && has_phrase(&output, "The run was stopped early."),
                    "{output}"
                ),
                None => assert!(output.ends_with("loadtest: interrupted\n"), "{output}"),
            }
            Some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn a_threshold_that_a_finished_round_missed_still_fails_after_ctrl_c() {
    let toy = ToyShop::start(None).await;
    let (url, mut probes) = proxy(&toy.base(), "", 3).await;
    let dir = tempfile::tempdir().unwrap();
    let flags = format!("--strategies raft --threshold ticket_p50<0.001 --target {url}");
    let process =
        start(SALE, &flags, dir.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    probes.wait_for(|count| *count == 3).await.unwrap();
    assert_eq!(testkit::end_of(process, Some("INT")).await.status.code(), Some(exit::THRESHOLD_MISSED));
}

#[tokio::test]
async fn a_strategy_whose_server_goes_away_keeps_its_rounds() {
    // (entry, its probes before the second round)
    for_each_concurrent([(COMPARE, 1), (SCRIPT, 1), (SALE, 2)], async |(entry, probes_before)| {
        let (working, broken) =
            (ToyShop::start(None).await, ToyShop::start(Some(Defect::HasNoSuchStrategy)).await);
        let (working_url, probes) = proxy(&working.base(), "", usize::MAX).await;
        let broken_url = broken.base();
        let url = spawn_server(axum::Router::new().fallback(async move |request: Request| {
            let is_gone = *probes.borrow() > probes_before && request.uri() == "/v1/purchases";
            forward(testkit::http_client(), if is_gone { broken_url } else { working_url }, request).await
        }))
        .await;

        let dir = tempfile::tempdir().unwrap();
        let mut command = start(entry, &format!("--strategies raft --rounds 2 --target {url}"), dir.path());
        let (status, output) = run(&mut command).await;
        assert_eq!(status, Some(exit::UNKNOWN));
        assert!(output.contains("Result: ") && output.contains("strategy-unavailable"));
    })
    .await;
}

#[tokio::test]
async fn a_failed_start_is_incomplete_and_names_its_cause() {
    testkit::binary("last-ticket");
    let (_socket, closed_url) = closed_port();
    let server = closed_url.replace("http://", "postgres://me@");
    let entries =
        [(COMPARE, "--strategies"), (SCRIPT, "--strategies"), (SALE, "--strategies"), (SALE, "--strategy")];
    for_each_concurrent(entries, async |(entry, flag)| {
        let dir = tempfile::tempdir().unwrap();
        let (status, output) =
            run(&mut start(entry, &format!("{flag} raft --database-url {server}"), dir.path())).await;
        assert_eq!(status, Some(exit::ERROR));
        assert_eq!(reported(entry, dir.path()), ("incomplete".to_owned(), status));
        assert!(output.contains("--database-url") && !output.contains("Result:"));
    })
    .await;
}
