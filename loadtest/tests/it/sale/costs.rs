//! `--strategies`, `--rate` and `--quantity`: what each protection costs at a given load.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use serde_json::Value;

use crate::proxy::forward;
use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_phrase, has_row, loadtest, real_shop, spawn_server};

fn read(dir: &Path, name: &str) -> String {
    std::fs::read_to_string(dir.join(name)).unwrap()
}

/// Returns the exit status that a sale with a rate must have. A busy machine can delay its buyers, which adds
/// one unknown check, and changes none of the others.
fn unless_late(status: i32, output: &str) -> Option<i32> {
    Some(if has_phrase(output, "the load test could not keep up") { exit::UNKNOWN } else { status })
}

#[tokio::test]
#[ignore = "slow"]
async fn each_strategy_gets_the_same_buyers_and_one_row_in_each_report() {
    let shop = real_shop().await;
    let url = shop.shop.base();
    // The delay makes `none` oversell, and every side miss the threshold.
    let fault = serde_json::json!({ "effect": "delay=100ms" });
    let request = testkit::http_client().put(format!("{url}/v1/faults/inventory.critical-section"));
    request.json(&fault).send().await.unwrap().error_for_status().unwrap();

    let dir = tempfile::tempdir().unwrap();
    let args = format!(
        "sale --strategies none,raft,row --rounds 2 --rate 10 --quantity 1-4 --events 1 --seats 12 \
         --threshold p99<50 --report-file c.md --report-file c.json --report-file c.html --target {url}"
    );
    let (status, output) = repeat_until_contested(&mut command(&args, dir.path())).await;

    assert_eq!(status, unless_late(exit::THRESHOLD_MISSED, &output));
    let report: Value = read(dir.path(), "c.json").parse().unwrap();
    let checks = report["result"]["checks"].as_array().unwrap();
    let verdicts: Vec<_> = checks.iter().map(|check| check["verdict"].as_str().unwrap()).collect();
    let late_check = (status == Some(exit::UNKNOWN)).then_some("unknown");
    let expected: Vec<_> =
        ["damage", "damage", "fail", "pass", "skipped"].into_iter().chain(late_check).collect();
    assert_eq!(verdicts, expected, "each threshold, then its audit");
    let timed_buyers = |side: usize| -> Vec<_> {
        let rounds = report["strategies"][side]["rounds"].as_array().unwrap();
        rounds.iter().map(|round| &round["timed_buyers"]).collect()
    };
    assert_eq!(timed_buyers(0).len(), 2);
    assert_eq!(timed_buyers(0), timed_buyers(1), "`none` sells on, but those buyers are not timed");

    let rounds: Vec<_> = output.lines().filter(|line| line.starts_with("round ")).collect();
    assert_eq!(rounds, ["round 1/2 none", "round 1/2 raft", "round 2/2 raft", "round 2/2 none"]);
    assert!(has_phrase(&output, "10 buyers a second want 1 to 4 of 12 seats"));
    let markdown = read(dir.path(), "c.md");
    assert!(has_row(&markdown, "| raft | lock and check | 0 |"), "{markdown}");
    assert!(markdown.contains("with the charge strategy unique"), "{markdown}");
    assert!(read(dir.path(), "c.html").contains("lock and check"));
}

#[tokio::test]
async fn the_last_cart_gets_a_rival_even_at_a_low_rate() {
    let shop = real_shop().await;
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("s.toml"), "rate = 5\nquantity = '2-3'").unwrap();
    let args = format!("sale --script s.toml --events 1 --seats 7 --target {}", shop.shop.base());
    let (status, output) = repeat_until_contested(&mut command(&args, dir.path())).await;

    assert_eq!(status, unless_late(exit::OK, &output));
    assert!(has_row(&output, "pass raft"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_frozen_shop_does_not_slow_the_arrivals_and_misses_its_threshold() {
    let toy = ToyShop::start(None).await;
    let shop_url = toy.base().to_owned();
    // The proxy holds the sale's first 15 purchases back until all have arrived. A closed loop would wait.
    let arrived = Arc::new(tokio::sync::watch::Sender::new(0));
    let proxy = spawn_server(axum::Router::new().fallback(async move |request: Request| {
        let key = request.headers().get("idempotency-key").and_then(|key| key.to_str().ok());
        if key.is_some_and(|key| key.contains("probe")) {
            // Each sale begins with a probe, so a repeated one is held back too.
            arrived.send_replace(0);
        } else if key.is_some() {
            arrived.send_modify(|count| *count += 1);
            drop(arrived.subscribe().wait_for(|count| *count >= 15).await);
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
        forward(testkit::http_client(), shop_url, request).await
    }))
    .await;

    let dir = tempfile::tempdir().unwrap();
    let args = format!(
        "sale --rate 20 --events 1 --seats 30 --threshold p99<250 --report-file s.json --target {proxy}"
    );
    let (status, output) = repeat_until_contested(&mut command(&args, dir.path())).await;
    assert_eq!(status, unless_late(exit::THRESHOLD_MISSED, &output));
    let report: Value = read(dir.path(), "s.json").parse().unwrap();
    assert_eq!(report["result"]["checks"][0]["verdict"], "fail", "the threshold");
    assert!(has_row(&output, "pass raft 30 0"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_strategy_that_breaks_its_guarantee_fails_the_table() {
    let toy = ToyShop::start(Some(Defect::SellsForever)).await;
    let dir = tempfile::tempdir().unwrap();
    let args = "sale --strategies atomic,raft --rounds 1 --events 1 --seats 5 --report-file c.md --target";
    let mut sale = command(&format!("{args} {}", toy.base()), dir.path());
    assert_eq!(crate::run(sale.env("LOADTEST_SALE_RATE", "50")).await.0, Some(exit::VIOLATION));
    assert!(read(dir.path(), "c.md").contains(" --rate 50 "), "the report's command needs no variable");
}

#[tokio::test]
async fn a_sale_with_too_few_arrivals_names_the_flags_to_raise() {
    let cases = [
        ("--run-time 1ms", "before its first buyer arrived: raise --run-time or --rate"),
        ("--run-time 1s", "use this load instead: --rate 20 --run-time 5s"),
        ("--run-time 3s --strategies raft --rounds 1", "raise --rate or --run-time, or lower --capacity"),
    ];
    for_each_concurrent(cases, async |(flags, advice)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let (_, output) =
            loadtest(&format!("sale --rate 3 {flags} --target {}", toy.base()), dir.path()).await;
        assert!(has_phrase(&output, advice) && !output.contains("--users"));
    })
    .await;
}

#[tokio::test]
async fn flags_that_contradict_each_other_are_rejected() {
    let cases = [
        ("--rate 5 --users 3", "--users does not apply"),
        ("--rate 5 --script steady.toml", "stages"),
        ("--rounds 2", "--rounds needs --strategies"),
        ("--rate 0.5", "expected a whole number from 1 to 10000 (buyers per second)"),
        ("--rate 40/s --users 3", "--users does not apply"),
        ("--seats 1k", "expected a whole number from 1 to 1000000"),
        ("--quantity 4-1", "--quantity"),
        ("--strategies raft,atomic --strategy none", "--strategy"),
    ];
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    for_each_concurrent(cases, async |(flags, message)| {
        let (status, output) = loadtest(&format!("sale {flags}"), &scripts).await;
        assert_eq!(status, Some(exit::ERROR), "{flags}");
        assert!(output.contains(message), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn only_a_failed_run_keeps_its_databases() {
    let Some(server) = testkit_db::own_postgres().await else { return };
    let dir = tempfile::tempdir().unwrap();
    let sale = format!("sale -u 2 -t 1s --events 1 --seats 3 --database-url {}", server.url());
    // The statement fails if the server has another number of the shop's databases.
    let assert_count = async |count: u32| {
        let query = "select count(*) from pg_database where datname ~ '_loadtest_'";
        server.administer(&[&format!("do $$ begin assert ({query}) = {count}; end $$")]).await;
    };

    let (status, output) = loadtest(&format!("{sale} --threshold p99<60000"), dir.path()).await;
    assert_eq!(status, Some(exit::OK));
    assert!(!output.contains("were kept"));
    assert_count(0).await;

    // The test's server does not flush its commits, which the heading of a table must say.
    let (_, output) = loadtest(&format!("{sale} --strategies atomic --rounds 1"), dir.path()).await;
    assert!(has_phrase(&output, "of 3 seats, on PostgreSQL with fsync=off. 1 round."));

    // This shop creates a database, and then reaches its role's connection limit.
    server.administer(&["create role modest login createdb connection limit 2"]).await;
    let (status, output) = loadtest(&sale.replace("//postgres@", "//modest@"), dir.path()).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(output.contains("too many connections") && output.contains("ended before it was ready"));
    assert!(!output.contains("--database-url"));
    assert_count(0).await;

    let (status, output) = loadtest(&format!("{sale} --threshold sold==0"), dir.path()).await;
    assert_eq!(status, Some(exit::THRESHOLD_MISSED));
    assert!(output.contains("these databases were kept"));
    assert_count(4).await;
}
