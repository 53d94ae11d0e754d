//! The scripts of this repository, and `loadtest compare --script`.

use std::path::Path;

use loadtest::target::Target;

use super::parity::assert_same;
use super::script;
use crate::toy::{Defect, ToyShop};
use crate::{command, has_row, loadtest, run};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");

/// A script with fixed ids that knows nothing of strategies: four buyers want one seat.
const PLAIN: &str = "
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
async fn the_scripts_of_this_repository_give_the_same_results_as_under_k6() {
    let target =
        Target::start(&service_kit::args::defaults(), &testkit::binary("last-ticket")).await.unwrap();
    let all: fn(&str) -> bool = |fact| !fact.starts_with("setup_data");
    // How many iterations fit into a ramp depends on the machine.
    let verdicts: fn(&str) -> bool =
        |fact| ["thresholds", "sold count", "checks fails"].iter().any(|word| fact.contains(word));
    for (name, flags, status, is_compared) in [
        ("last-ticket.js", "-e BUYERS=20", 0, all),
        (
            "last-ticket.js",
            "-e BUYERS=12 -e STRATEGY=none -e FAULT=inventory.critical-section=delay=2s",
            99,
            all,
        ),
        ("double-click.js", "-e BUYERS=5", 0, all),
        ("arrival-rate.js", "-e RATE=1 -e DURATION=1.9s -e SEATS=1", 0, all),
        ("ramp.js", "--stage 200ms:4 --stage 1s:4 -e SEATS=2 -e P95_MS=60000", 0, verdicts),
    ] {
        let flags = format!("{flags} -e BASE_URL={}", target.shop.base());
        assert_same(&Path::new(SCRIPTS).join(name), &flags, status, is_compared).await;
    }
}

#[tokio::test]
async fn a_comparison_gives_each_strategy_a_new_shop_and_audits_the_events_of_the_script() {
    let folder = script(&format!(
        "{PLAIN} console.log(__ENV.STRATEGY, __ENV.PRESENTER_TOKEN.length);
        headers.Authorization = `Bearer ${{__ENV.PRESENTER_TOKEN}}`;"
    ));
    let mut command = command("compare --script s.js --strategies none,raft --widen-ms 1000", folder.path());
    let (status, text) = run(command.env("PRESENTER_TOKEN", "hunter2-hunter2-hunter2")).await;
    assert_eq!(status, Some(0));
    assert!(has_row(&text, "race reproduced none 1") && has_row(&text, "pass raft 1 1 0 0 passed"));
    assert!(text.contains("] none 23\n") && !text.contains("hunter2"));
    assert!(folder.path().join("script.json").exists());
}

#[tokio::test]
async fn a_comparison_passes_only_if_the_script_has_tested_the_strategy() {
    for (code, defect, variable, status, message) in [
        (PLAIN, Some(Defect::SellsForever), "A=1", 1, "\nfail "),
        (PLAIN, None, "THROW=1", 2, "4 iterations did not reach the end"),
        (PLAIN, None, "FIXED=atomic", 3, "lock-strategy: \"atomic\" instead of \"raft\""),
        (PLAIN, Some(Defect::HasNoSuchStrategy), "A=1", 3, "\nskipped "),
        ("", None, "A=1", 2, "the script has sent no purchase"),
        (PLAIN, None, "RULE=count==5", 4, "thresholds missed: iterations 'count==5'"),
    ] {
        let toy = ToyShop::start(defect).await;
        let words = format!("compare --script s.js --strategies raft -e {variable} --target {}", toy.base());
        let (exit, text) = loadtest(&words, script(code).path()).await;
        assert_eq!((exit, text.contains(message)), (Some(status), true), "{text}");
    }
}
