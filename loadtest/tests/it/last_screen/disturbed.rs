//! The final summary of runs with unserved buyers, forgotten faults, a wrong stock, or a missing folder.

use serde_json::json;

use super::{COMPARE, SALE, ShopProxy, read_page, result_line};
use crate::toy::{Defect, ToyShop};
use crate::{
    closed_port, command, exit, for_each_concurrent, has_phrase, has_row, loadtest, read_report, real_shop,
    run,
};

#[tokio::test]
async fn a_sale_counts_its_unserved_buyers_and_names_the_cause() {
    // (problem slug of the 503 that every second buyer gets, the cause in the summary)
    let cases = [
        ("overloaded", "the shop was too busy. The machine was too slow"),
        ("lock-unavailable", "the shop did not reach a lock quorum in time. The shop's log"),
    ];

    for_each_concurrent(cases, async |(slug, cause)| {
        let proxy = ShopProxy::start(Some(slug)).await;
        let dir = tempfile::tempdir().unwrap();
        let args = format!("{SALE} --users 12 --capacity 500 --target {}", proxy.url);
        let (status, output) = loadtest(&args, dir.path()).await;

        assert_eq!(status, Some(exit::UNKNOWN));
        assert!(has_phrase(
            &output,
            &format!("Of 12 buyers, 6 got a ticket and 6 were not served, because {cause}")
        ));
        assert!(has_phrase(&output, "500 seats were enough for the 6 buyers who were served"));
        assert!(!has_phrase(&output, "enough for all"));
        assert!(
            result_line(&output)
                .ends_with("Not served: 6 of 12 buyers. Not tested: the last seat; double charges.")
        );
    })
    .await;
}

#[tokio::test]
async fn a_comparison_counts_the_unserved_buyers_of_each_side() {
    let proxy = ShopProxy::start(Some("overloaded")).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("{COMPARE} --buyers 20 --capacity 4 --target {}", proxy.url);
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(status, Some(exit::OK));
    // Each of the four sides serves 10 of its 20 buyers. They sell 10, 4, 4 and 4 tickets.
    assert!(has_phrase(&output, "Of 80 buyers, 22 got a ticket, 18 got \"sold out\" and 40 were not served"));
    // The columns are the sides: no protection, lock alone, lock and check, database alone.
    assert!(has_row(&output, "20 buyers want 4 seats 6 0 0 0"));
    assert!(has_row(&output, "(buyers not served) (10) (10) (10) (10)"));
    assert!(!output.contains("(median"));

    let page = read_page(dir.path());
    let first_screen = page.split_once("Result: PASS").unwrap().0;
    let (without_lock, with_lock) = first_screen.split_once("<h3>With the lock alone</h3>").unwrap();
    assert!(without_lock.contains("<b>6</b> <b>seats oversold</b>"));
    assert!(without_lock.contains("10 tickets for 4 seats"));
    assert!(with_lock.contains("<b>0</b> <b>seats oversold</b>"));
    assert!(with_lock.contains("4 tickets for 4 seats"));
    assert_eq!(first_screen.matches("10 buyers not served").count(), 2);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_last_line_of_a_pass_names_the_experiment_that_has_tested_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let args = "compare --quick --buyers 10 --experiments last-tickets,lost-reply";
    let (_, output) = crate::repeat_until_contested(&mut command(args, dir.path())).await;
    assert_eq!(result_line(&output), "Result: PASS, exit status 0. Not tested: 10 buyers want 100 seats.");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_late_reply_is_not_blamed_on_the_lock_and_a_forgotten_fault_is_named() {
    let target = real_shop().await;
    let dir = tempfile::tempdir().unwrap();
    let url = target.shop.base();
    target.shop.arm("gateway.after-charge", "delay=1200ms").await.unwrap();
    let args = format!("compare --quick --experiments delivered-twice --buyers 3 --target {url}");
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(status, Some(exit::UNKNOWN));
    assert!(has_phrase(&output, " unknown unknown "));
    assert!(!has_phrase(&output, "violated an invariant"));
    assert!(has_phrase(&output, "the payment gateway's responses were late or lost"));

    let lock_and_check = &read_report(dir.path())["experiments"][0]["sides"][2]["rounds"][0];
    assert!(lock_and_check["double_charged"].as_u64() >= Some(3));
    assert_eq!(lock_and_check["charged_by_retries"], lock_and_check["double_charged"]);

    // Both a comparison and a sale name the fault that was left on.
    let fault_notice = "1 fault switched on, not by this run: gateway.after-charge=delay=";
    assert!(has_phrase(&output, fault_notice));
    assert!(read_page(dir.path()).contains(fault_notice));

    let sale = format!("{SALE} --users 2 --target {url}");
    assert!(has_phrase(&loadtest(&sale, dir.path()).await.1, fault_notice));

    // The suggested command switches it off.
    assert_eq!(
        super::suggestions::run_suggestion(dir.path(), "To switch the fault off").await.0,
        Some(exit::OK)
    );
    assert!(!has_phrase(&loadtest(&sale, dir.path()).await.1, "switched on"));
}

#[tokio::test]
async fn the_lock_alone_may_oversell_only_if_a_holder_has_lost_its_lock() {
    let pause = json!({ "effect": "pause=7s", "percent": 15 });
    let scoped_pause = json!({ "effect": "pause=7s", "percent": 15, "scope": "gala" });
    let delay = json!({ "effect": "delay=7s", "percent": 15 });
    // (strategy, service with the fault, fault rule, whether its metrics say that no lock was lost, exit
    // status). Every audit reports an oversold seat.
    let cases = [
        ("raft-unfenced", "inventory", &pause, false, exit::OK),
        ("raft-unfenced", "inventory", &pause, true, exit::VIOLATION),
        ("raft-unfenced", "inventory", &delay, true, exit::VIOLATION),
        ("raft-unfenced", "inventory", &scoped_pause, false, exit::UNKNOWN),
        ("raft-unfenced", "inventory", &delay, false, exit::UNKNOWN),
        ("raft-unfenced", "billing", &pause, false, exit::UNKNOWN),
        ("raft", "inventory", &pause, false, exit::VIOLATION),
    ];
    let metrics = async || "lost_locks_total{strategy=\"raft-unfenced\"} 0";
    let instance = crate::spawn_server(axum::Router::new().fallback(metrics)).await;

    for_each_concurrent(cases, async |(strategy, service, rule, has_metrics, expected_status)| {
        let point = json!({ "point": format!("{service}.critical-section"), "rule": rule });
        let topology = json!({
            "services": [{ "name": "inventory", "instances": [{ "url": instance, "health": "up" }] }],
            "cluster": buyers::topology::ClusterView::default(),
        });
        let proxy = ShopProxy::start_editing(move |path, body| {
            if path == "/v1/faults" {
                *body = json!({ "points": [point] });
            } else if path == "/v1/topology" && has_metrics {
                *body = topology.clone();
            } else if path.starts_with("/v1/audit/") {
                body["oversold"] = json!(1);
                body["invariants"]["I2"]["verdict"] = json!("fail");
            }
        })
        .await;
        let dir = tempfile::tempdir().unwrap();
        let args =
            format!("{COMPARE} --strategies {strategy} --buyers 4 --capacity 2 --target {}", proxy.url);
        let (status, output) = loadtest(&args, dir.path()).await;

        assert_eq!(status, Some(expected_status), "{strategy}, {service}, {rule}");
        assert_eq!(
            has_phrase(&output, "The lock alone cannot stop a paused holder. Only a write check can."),
            expected_status == exit::OK
        );
    })
    .await;
}

#[tokio::test]
async fn extra_charges_are_not_reported_as_a_number_of_cards() {
    let proxy = ShopProxy::start_editing(|path, audit| {
        if path.starts_with("/v1/audit/") {
            audit["double_charged"] = json!(56);
            audit["invariants"]["I4"]["verdict"] = json!("fail");
        }
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let cases = [
        (format!("{SALE} --users 2 --report-file report.html"), "made 56 extra charges"),
        ("compare --quick --experiments lost-reply --buyers 2".to_owned(), "2 replies lost, fresh keys 56"),
    ];

    for (args, message) in cases {
        let (_, output) = loadtest(&format!("{args} --target {}", proxy.url), dir.path()).await;
        assert!(has_phrase(&output, message));

        let page = read_page(dir.path());
        assert!(page.contains("<b>56</b> <b>extra charges</b>"));
        assert!(!has_phrase(&output, "56 cards"));
        assert!(!page.contains("56 cards"));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn traffic_ends_with_one_reason_when_half_of_its_rates_are_unknown() {
    let toy = ToyShop::start(Some(Defect::IsBusyAtFirst)).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("compare --experiments traffic --rates 1,3,500,1000 --target {}", toy.base());
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(status, Some(exit::UNKNOWN));

    let curve = &read_report(dir.path())["experiments"][0]["traffic"];
    assert_eq!(curve["not_run"], json!([1, 3]));
    assert_eq!([0, 1].map(|index| &curve["points"][index]["rate"]), [500, 1000]);
    assert_eq!(output.matches("could not keep up").count(), 1);
    assert!(has_phrase(&output, "Left out, because they could not change the result: 1 and 3 per second"));
}

#[tokio::test]
async fn seats_that_are_sold_and_still_on_offer_are_in_the_headline_and_in_the_chart() {
    let proxy = ShopProxy::start_editing(|path, audit| {
        if path.starts_with("/v1/audit/") {
            // 6 of 10 seats are sold, and only one was subtracted.
            audit["available"] = json!(9);
            audit["invariants"]["I1"]["verdict"] = json!("fail");
        }
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let flags = "--strategy none --users 6 --capacity 10 --report-file report.html";
    loadtest(&format!("{SALE} {flags} --target {}", proxy.url), dir.path()).await;
    let result = &read_report(dir.path())["result"];

    assert_eq!(result["verdict"], "damage");
    assert_eq!(
        result["story"]["happened"],
        "Without a lock, the shop sold 6 tickets for 10 seats. It still offers 5 seats that it has \
         already sold."
    );

    let page = read_page(dir.path());
    let (first_screen, chart) = page.split_once("Tickets against seats").unwrap();
    assert!(first_screen.contains("<b>5</b> <b>sold seats still on offer</b>"));
    assert!(chart.contains("<path class=\"offered\""));
}

#[tokio::test]
async fn a_database_that_cannot_be_opened_is_blamed_on_its_flag() {
    let (_socket, url) = closed_port();
    let cases = [
        ("hunter2", "cannot use the server of --database-url: cannot connect"),
        ("***", "in --database-url, replace ***"),
    ];
    for_each_concurrent(cases, async |(password, advice)| {
        let url = url.replace("http://", &format!("postgres://ana:{password}@"));
        let dir = tempfile::tempdir().unwrap();
        let (status, output) = loadtest(&format!("sale --database-url {url}"), dir.path()).await;
        assert_eq!(status, Some(exit::ERROR));
        assert!(output.contains(advice));
        assert!(!output.contains("DATABASE_URL"));
        assert!(!output.contains("hunter2"));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn none_of_our_scripts_passes_on_an_incomplete_audit() {
    let scripts = [
        ("double-click.js", "-e BUYERS=2"),
        ("last-ticket.js", "-e BUYERS=2"),
        ("arrival-rate.js", "-e RATE=1 -e DURATION=1s"),
        ("ramp.js", "--stage 500ms:2 -e P95_MS=60000"),
    ];
    // If the payment gateway is unreachable, an audit counts no extra charges, but its verdict is "unknown"
    // or "fail". So a script must check the verdict, not just the counts.
    let audits = [("pass", exit::OK), ("unknown", exit::K6_THRESHOLDS), ("fail", exit::K6_THRESHOLDS)];
    let cases = audits.map(|audit| scripts.map(|script| (script, audit)));
    for_each_concurrent(cases.concat(), async |((script, flags), (verdict, expected_status))| {
        let proxy = ShopProxy::start_editing(move |path, audit| {
            if path.starts_with("/v1/audit/") {
                audit["verdict"] = json!(verdict);
            }
        })
        .await;
        let dir = tempfile::tempdir().unwrap();
        let mut command = command(&format!("run {flags} -e BASE_URL={}", proxy.url), dir.path());
        command.arg(format!("{}/scripts/{script}", env!("CARGO_MANIFEST_DIR")));

        let (status, _) = run(&mut command).await;
        assert_eq!(status, Some(expected_status), "{script}, {verdict}");
    })
    .await;
}

#[tokio::test]
async fn the_table_is_printed_although_the_folder_of_the_report_has_gone() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("reports");
    // The proxy moves the folder away while the comparison runs.
    let proxy =
        ShopProxy::start_editing(move |_, _| _ = std::fs::rename(&folder, folder.with_extension("moved")))
            .await;
    let args = format!("{COMPARE} --buyers 9 --capacity 4 --out reports --target {}", proxy.url);
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(status, Some(exit::ERROR));
    assert!(has_row(&output, "9 buyers want 4 seats 5 0 0 0"));
    assert!(output.contains("cannot write reports/report.json"));
    assert!(!output.contains("Result: "));
    assert!(!output.contains("Charts: "));
}
