//! Runs the k6 scripts in `loadtest/scripts` against shops. Also tests `loadtest compare --script`, which
//! runs a script once for each strategy.

use std::path::Path;

use super::parity::assert_same;
use super::reports::{REPORT_FLAGS, assert_reports_match_summary};
use super::{OVERTAKE, write_script};
use crate::stalls::retrying_proxy;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_row, loadtest, run, spawn_server};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");

/// A script with fixed ids in which four buyers want one seat. It ignores `STRATEGY`. `RULE` replaces its
/// threshold, `FIXED` makes it send its own strategy, and `THROW` makes each iteration fail.
const PLAIN_SCRIPT: &str = "
    export const options = { vus: 4, iterations: 4, thresholds: { iterations: [__ENV.RULE || 'count==4'] } };
    const headers = { 'Content-Type': 'application/json' };
    if (__ENV.FIXED) headers['Lock-Strategy'] = __ENV.FIXED;
    const post = (path, body) => http.post(__ENV.BASE_URL + path, JSON.stringify(body), { headers });
    export function setup() {
      post('/v1/events', { id: 'gala', name: 'Gala', capacity: 1, price: { amount_minor: 1, currency: 'EUR' } });
    }
    export default () => {
      const buyer = `buyer-${exec.scenario.iterationInTest}`;
      headers['Idempotency-Key'] = buyer;
      post('/v1/purchases', { buyer, items: [{ event_id: 'gala', quantity: 1 }], card: 'card_ok' });
      if (__ENV.THROW) throw 1;
    };";

#[tokio::test]
#[ignore = "slow"]
async fn the_scripts_of_this_repository_give_the_same_results_as_under_k6() {
    let target = crate::real_shop().await;
    let toy = ToyShop::start(Some(Defect::SellsForever)).await;
    let real = &retrying_proxy(target.shop.base()).await;
    let overselling = &toy.base();

    // These filters select the results that are compared with those of k6.
    let all_but_setup: fn(&str) -> bool = |fact| !fact.starts_with("setup_data");
    // How many buyers overlap in a race, and how many iterations fit into a ramp, depends on the machine.
    let thresholds: fn(&str) -> bool = |fact| fact.contains("thresholds");
    let verdicts: fn(&str) -> bool =
        |fact| ["thresholds", "sold count", "checks fails"].iter().any(|word| fact.contains(word));

    // (script, shop, flags, exit status, filter)
    let mut cases = vec![
        ("last-ticket.js", real, "-e BUYERS=20", exit::OK, all_but_setup),
        ("last-ticket.js", overselling, "-e BUYERS=12", exit::K6_THRESHOLDS, all_but_setup),
        ("double-click.js", real, "-e BUYERS=5", exit::OK, all_but_setup),
    ];
    // These cases take seconds, however fast the machine is.
    if testkit::is_thorough() {
        let race = "-e BUYERS=12 -e SEATS=1 -e STRATEGY=none -e FAULT=inventory.critical-section=delay=2s";
        cases.extend([
            ("last-ticket.js", real, race, exit::K6_THRESHOLDS, thresholds),
            ("arrival-rate.js", real, "-e RATE=1 -e DURATION=1.9s -e SEATS=1", exit::OK, all_but_setup),
            ("ramp.js", real, "--stage 200ms:4 --stage 1s:4 -e SEATS=2 -e P95_MS=60000", exit::OK, verdicts),
        ]);
    }
    for (name, shop, flags, status, is_compared) in cases {
        let flags = format!("{flags} -e BASE_URL={shop}");
        assert_same(&Path::new(SCRIPTS).join(name), &flags, status, is_compared).await;
    }
}

#[tokio::test]
async fn the_scripts_of_this_repository_report_their_checks_metrics_and_purchases() {
    let cases = [
        ("last-ticket.js", "-e BUYERS=3"),
        ("double-click.js", "-e BUYERS=1"),
        ("arrival-rate.js", "-e RATE=1 -e DURATION=1s"),
        ("ramp.js", "--vus 1 --iterations 1"),
        ("steady-buyers.js", "-e BUYERS=1 -e SALE_SECONDS=0.1"),
        ("ready.js", "--iterations 1"),
    ];
    let files = std::fs::read_dir(SCRIPTS).unwrap().map(|entry| entry.unwrap().path());
    assert_eq!(files.filter(|path| path.extension() == Some("js".as_ref())).count(), cases.len());

    let count = if testkit::is_thorough() { cases.len() } else { 2 };
    for_each_concurrent(cases.into_iter().take(count), async |(name, flags)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        // The toy shop has no readiness check.
        let ready_server = spawn_server(axum::Router::new().fallback(async || "ready")).await;
        let url = if name == "ready.js" { ready_server } else { toy.base() };
        let args = format!("run {flags} {REPORT_FLAGS} -e BASE_URL={url}");
        let (_, output) = run(command(&args, dir.path()).arg(Path::new(SCRIPTS).join(name))).await;
        assert_reports_match_summary(dir.path(), &output);

        if name != "ready.js" {
            let purchases = &crate::read_report(dir.path())["metrics"]["http_req_duration{name:purchase}"];
            assert!(purchases["med"].as_f64() > Some(0.0), "{name}: {purchases}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_comparison_gives_each_strategy_a_new_shop_and_audits_the_events_of_the_script() {
    let code = "
        export const options = { scenarios: { two: { executor: 'per-vu-iterations', vus: 2 } } };
        console.log(__ENV.STRATEGY, __ENV.PRESENTER_TOKEN.length);
        const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${__ENV.PRESENTER_TOKEN}` };
        const post = (path, body, more) =>
          http.post(__ENV.BASE_URL + path, JSON.stringify(body), { headers: { ...headers, ...more } });
        export function setup() {
          post('/v1/events', { id: 'gala', name: 'Gala', capacity: 1, price: { amount_minor: 1, currency: 'EUR' } });
        }
        function buy(more) {
          const order = { buyer: `buyer-${__VU}`, items: [{ event_id: 'gala', quantity: 1 }], card: 'card_ok' };
          const res = retry(() => post('/v1/purchases', order, { 'Idempotency-Key': order.buyer, ...more }));
          if (res.status === 201 && !(res.json('timings.section_ms') >= 200)) throw new Error('--widen-ms had no effect');
        }
        export default () => (__ENV.STRATEGY === 'none' ? overtake(buy, headers) : buy({}));";
    let folder = write_script(&format!("{code} {OVERTAKE}"));
    let mut command = command("compare --script s.js --strategies none,raft --widen-ms 200", folder.path());
    let (status, output) = run(command.env("PRESENTER_TOKEN", "hunter2-hunter2-hunter2")).await;

    assert_eq!(status, Some(exit::OK));
    // Columns: verdict, strategy, seats, tickets sold, seats oversold, extra charges, thresholds.
    assert!(has_row(&output, "damage none 1"));
    assert!(has_row(&output, "pass raft 1 1 0 0 none"));
    assert!(output.contains("\nWith the strategy none, the audit found damage: 1 oversold seat."));
    // The script has logged its strategy and the token's length.
    assert!(output.contains("] none 23\n"));
    assert!(!output.contains("hunter2"));
    assert!(folder.path().join("script.json").exists());
}

#[tokio::test]
async fn a_comparison_passes_only_if_the_script_has_tested_the_strategy() {
    // (script, defect, variable, exit status, message). `A=1` is a placeholder without an effect.
    let cases = [
        (PLAIN_SCRIPT, Some(Defect::SellsForever), "A=1", exit::VIOLATION, "\nfail "),
        (PLAIN_SCRIPT, None, "THROW=1", exit::UNKNOWN, "4 iterations did not finish"),
        (PLAIN_SCRIPT, None, "FIXED=atomic", exit::ERROR, "lock-strategy: \"atomic\" instead of \"raft\""),
        (PLAIN_SCRIPT, Some(Defect::HasNoSuchStrategy), "A=1", exit::ERROR, "\nskipped "),
        ("", None, "A=1", exit::UNKNOWN, "the script sent no purchase"),
        (
            PLAIN_SCRIPT,
            None,
            "RULE=count==5",
            exit::THRESHOLD_MISSED,
            "thresholds missed: iterations 'count==5'",
        ),
    ];

    for_each_concurrent(cases, async |(code, defect, variable, expected_status, message)| {
        let toy = ToyShop::start(defect).await;
        let args = format!("compare --script s.js --strategies raft -e {variable} --target {}", toy.base());
        let (status, output) = loadtest(&args, write_script(code).path()).await;
        assert_eq!(status, Some(expected_status), "{output}");
        assert!(output.contains(message), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn many_buyers_lose_no_purchase_when_new_connections_are_closed() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let args = format!("run -e BUYERS=101 -e BASE_URL=http://{}", proxy.local_addr().unwrap());
    let shop = toy.base().replace("http://", "");

    // The proxy closes ten connections as soon as it accepts them, and forwards all others.
    tokio::spawn(async move {
        for number in 0..=u64::MAX {
            let mut client = proxy.accept().await.unwrap().0;
            // The first connection creates the event.
            if !(1..=10).contains(&number) {
                let mut upstream = tokio::net::TcpStream::connect(&shop).await.unwrap();
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut upstream).await });
            }
        }
    });

    let (status, _) = run(command(&args, dir.path()).arg(format!("{SCRIPTS}/last-ticket.js"))).await;
    assert_eq!(status, Some(exit::OK));
}
