//! One situation gets one verdict, whichever entry point sends its buyers.
//!
//! Each test prepares a real shop, and [`verify`] runs its table through all [`Entry`] points.
//! `strategies` has the rows for several strategies, and for each way in which a run can end.

mod strategies;

use std::path::Path;

use serde_json::{Value, json};
use testkit::DEADLINE;

use crate::separate_shop::{MultiProcessShop, widen_race};
use crate::{command, exit, real_shop, run};

#[derive(Debug, Clone, Copy)]
enum Entry {
    Compare,
    Script,
    Sale,
    /// `POST /v1/rounds`.
    Page,
}

const ENTRIES: [Entry; 4] = [Entry::Compare, Entry::Script, Entry::Sale, Entry::Page];

/// The strategy, the number of buyers, and the number of seats.
type Situation = (&'static str, u32, u32);

#[tokio::test]
async fn a_correct_shop_passes_only_if_its_buyers_compete() {
    let target = real_shop().await;
    widen_race(target.shop.base(), "inventory", "100ms").await;
    let table = [
        (("raft-unfenced", 10, 2), "pass"),
        (("raft", 10, 2), "pass"),
        (("raft", 10, 100), "untested"),
        (("raft", 1, 1), "untested"),
        (("none", 10, 2), "damage"),
    ];
    verify(&table, async |entry, situation| execute(target.shop.base(), entry, situation).await).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lock_alone_fails_if_it_does_not_exclude_the_other_instance() {
    let flags = |_: &str, index: usize, clusters: &[String]| {
        format!("--enable-faults --lock-urls {}", clusters[index])
    };
    let shop = MultiProcessShop::start(flags).await;
    widen_race(&shop.box_office_url, "inventory", "200ms").await;
    let table = [(("raft-unfenced", 10, 2), "fail"), (("raft", 10, 2), "pass")];
    verify(&table, async |entry, situation| execute(&shop.box_office_url, entry, situation).await).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lock_alone_does_not_fail_if_its_holder_is_frozen_beyond_its_ttl() {
    let shop = MultiProcessShop::start(|service, index, clusters| {
        let own_flags = match service {
            "inventory" => format!("--instance inventory-{index} --session-ttl-ms 1000"),
            // A retry on the other instance would make the late write a harmless duplicate.
            "checkout" => "--call-timeout-ms 60000".to_owned(),
            _ => String::new(),
        };
        format!("--enable-faults --lock-urls {} {own_flags}", clusters[0])
    })
    .await;
    widen_race(&shop.box_office_url, "inventory", "1500ms").await;

    verify(&[(("raft-unfenced", 6, 1), "damage")], async |entry, situation| {
        let mut execution = std::pin::pin!(execute(&shop.box_office_url, entry, situation));
        let early_result = tokio::select! {
            () = freeze_holder(&shop) => None,
            result = &mut execution => Some(result),
        };
        for instance in inventory_instances(&shop) {
            instance.resume().await;
        }
        match early_result {
            Some(result) => result,
            None => execution.await,
        }
    })
    .await;
}

fn inventory_instances(shop: &MultiProcessShop) -> &[testkit::Program] {
    // They were started after the two clusters and the gateway.
    &shop.processes[3..5]
}

/// Freezes the instance that holds an event's lock, until the other one has got that lock and released it.
async fn freeze_holder(shop: &MultiProcessShop) {
    let holder = async || {
        let list = get(&shop.box_office_url, "/v1/locks").await;
        let mut locks = list["locks"].as_array()?.iter();
        let lock = locks.find(|lock| !lock["name"].as_str().unwrap().contains("probe"))?;
        // By now, the holder has read the stock.
        let holder = Some(&lock["holder"]).filter(|holder| holder["held_ms"].as_u64() >= Some(200))?;
        holder["label"].as_str().map(str::to_owned)
    };

    let frozen = testkit::eventually(DEADLINE, "a holder", holder).await;
    inventory_instances(shop)[usize::from(frozen.starts_with("inventory-1"))].pause().await;
    testkit::eventually(DEADLINE, "another holder", async || holder().await.filter(|it| *it != frozen)).await;
    testkit::eventually(DEADLINE, "a free lock", async || holder().await.is_none().then_some(())).await;
}

/// Runs each situation through each entry point, and checks its verdict.
///
/// A stall can keep buyers apart, or make the shop turn them away. So a run is repeated if it shows less than
/// expected, but never if it claims something else.
async fn verify(table: &[(Situation, &str)], execute: impl AsyncFn(Entry, Situation) -> String) {
    for &(situation, expected) in table {
        for entry in ENTRIES {
            testkit::repeat_until(&format!("{entry:?} says {expected} for {situation:?}"), async || {
                let verdict = execute(entry, situation).await;
                // Damage is a matter of chance, so a lock that allows it can still pass.
                let was_lucky = verdict == "pass" && situation.0 == "raft-unfenced" && expected != "pass";
                let shows_less = was_lucky || ["unknown", "untested"].contains(&verdict.as_str());
                assert!(verdict == expected || shows_less, "{entry:?}, {situation:?}: {verdict}");
                (verdict == expected).then_some(())
            })
            .await;
        }
    }
}

/// Sends the buyers, and returns the verdict. Checks that the exit status and each report agree with it.
async fn execute(shop: &str, entry: Entry, (strategy, buyers, seats): Situation) -> String {
    let (args, file, side) = match entry {
        Entry::Page => return page_round(shop, (strategy, buyers, seats)).await,
        Entry::Compare => (
            format!(
                "compare --strategies {strategy} --buyers {buyers} --capacity {seats} --rounds 1 --no-storm"
            ),
            "report.json",
            Some("/experiments/0/sides/0/verdict"),
        ),
        Entry::Script => (
            format!("compare --script s.js --strategies {strategy} -e BUYERS={buyers} -e SEATS={seats}"),
            "script.json",
            Some("/0/verdict"),
        ),
        Entry::Sale => (
            format!(
                "sale --strategy {strategy} --users {buyers} --increase-rate 1000 --iterations 1 --events 1 \
                 --capacity {seats} --report-file sale.json"
            ),
            "sale.json",
            None,
        ),
    };
    let dir = tempfile::tempdir().unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/last-ticket.js");
    std::fs::copy(script, dir.path().join("s.js")).unwrap();

    let args = format!("{args} --charge-strategy unique --target {shop}");
    let (status, output) = run(&mut command(&args, dir.path())).await;

    let report: Value = serde_json::from_slice(&std::fs::read(dir.path().join(file)).unwrap()).unwrap();
    let verdict = report.get(0).unwrap_or(&report)["result"]["verdict"].as_str().unwrap();
    let expected_status = match verdict {
        "pass" | "damage" => exit::OK,
        "fail" => exit::VIOLATION,
        _ => exit::UNKNOWN,
    };
    assert_eq!(status, Some(expected_status));
    assert!(output.contains(&format!("Result: {}, exit status {expected_status}.", verdict.to_uppercase())));
    if let Some(side) = side {
        assert_eq!(plain_name(report.pointer(side).unwrap()), verdict);
    }
    verdict.to_owned()
}

/// Runs a round with the settings that the page's "Seats" tab uses for the lock alone.
async fn page_round(shop: &str, (strategy, buyers, capacity): Situation) -> String {
    let body = json!({
        "strategy": strategy, "charge_strategy": "none", "buyers": buyers, "capacity": capacity,
        "retry_storm": false, "probe": false,
    });
    let response = testkit::http_client().post(format!("{shop}/v1/rounds")).json(&body).send().await;
    let round: Value = response.unwrap().error_for_status().unwrap().json().await.unwrap();
    let path = format!("/v1/rounds/{}", round["id"].as_str().unwrap());

    let finished = async || Some(get(shop, &path).await).filter(|round| round["status"] != "running");
    plain_name(&testkit::eventually(DEADLINE, "the round's end", finished).await["result"]["verdict"])
}

/// Translates the verdict on a round or a side into the name that a run's result uses.
fn plain_name(verdict: &Value) -> String {
    let name = verdict.as_str().unwrap();
    name.replace("race not reproduced", "untested").replace("race reproduced", "damage")
}

async fn get(shop: &str, path: &str) -> Value {
    testkit::http_client().get(format!("{shop}{path}")).send().await.unwrap().json().await.unwrap()
}
