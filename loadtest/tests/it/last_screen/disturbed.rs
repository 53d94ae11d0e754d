//! Runs with unserved buyers, forgotten faults, a wrong stock, or a missing folder.

use serde_json::json;

use super::{COMPARE, SALE, ShopProxy, last_line, page};
use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, has_row, loadtest, real_shop, report, run, says};

#[tokio::test]
async fn a_sale_counts_its_unserved_buyers_and_names_the_cause() {
    let cases = [
        ("overloaded", "the shop was too busy. The machine was too slow"),
        ("lock-unavailable", "the lock cluster did not reach a quorum in time. The shop's log"),
    ];
    for_each_at_once(cases, async |(slug, cause)| {
        let (proxy, out) = (ShopProxy::start(Some(slug)).await, tempfile::tempdir().unwrap());
        let words = format!("{SALE} --users 12 --capacity 500 --target {}", proxy.url);
        let (status, text) = loadtest(&words, out.path()).await;
        assert_eq!(status, Some(0));
        assert!(says(&text, &format!("Of 12 buyers, 6 got a ticket and 6 were not served, because {cause}")));
        assert!(says(&text, "500 seats were enough for the 6 buyers who were served"));
        assert!(!says(&text, "enough for all"));
        assert!(
            last_line(&text)
                .ends_with("Not served: 6 of 12 buyers. Not tested: the last seat; double charges.")
        );
    })
    .await;
}

#[tokio::test]
async fn a_comparison_counts_the_unserved_buyers_of_each_side() {
    let (proxy, out) = (ShopProxy::start(Some("overloaded")).await, tempfile::tempdir().unwrap());
    let words = format!("{COMPARE} --buyers 20 --capacity 4 --target {}", proxy.url);
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(0));
    assert!(says(&text, "Of 60 buyers, 18 got a ticket, 12 got \"sold out\" and 30 were not served"));
    assert!(has_row(&text, "20 buyers want 4 seats inventory 6 0 0"));
    assert!(has_row(&text, "(buyers not served) (10) (10) (10)"));
    assert!(!text.contains("(median"));

    let page = page(out.path());
    let first_screen = page.split_once("Result: PASS").unwrap().0;
    let (without, with) = first_screen.split_once("<h3>With the lock alone</h3>").unwrap();
    assert!(without.contains("<b>6</b> <b>seats oversold</b>"));
    assert!(without.contains("10 tickets for 4 seats"));
    assert!(with.contains("<b>0</b> <b>seats oversold</b>"));
    assert!(with.contains("4 tickets for 4 seats"));
    assert_eq!(first_screen.matches("10 buyers not served").count(), 2);
}

#[thorough::only]
#[tokio::test]
async fn the_last_line_of_a_pass_names_the_experiment_that_has_tested_nothing() {
    let out = tempfile::tempdir().unwrap();
    let words = "compare --quick --buyers 10 --experiments last-tickets,lost-reply";
    let (_, text) = crate::repeat_until_contested(&mut command(words, out.path())).await;
    assert_eq!(last_line(&text), "Result: PASS, exit status 0. Not tested: 10 buyers want 100 seats.");
}

#[thorough::only]
#[tokio::test]
async fn a_late_reply_is_not_blamed_on_the_lock_and_a_forgotten_fault_is_named() {
    let (target, out) = (real_shop().await, tempfile::tempdir().unwrap());
    let url = target.shop.base();
    target.shop.arm("gateway.after-charge", "delay=1200ms").await.unwrap();
    let words = format!("compare --quick --experiments delivered-twice --buyers 3 --target {url}");
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(2));
    assert!(says(&text, " unknown unknown "));
    assert!(!says(&text, "violated an invariant"));
    assert!(says(&text, "the payment gateway's responses were late or lost"));
    let round = &report(out.path())["experiments"][0]["sides"][2]["rounds"][0];
    assert!(round["double_charged"].as_u64() >= Some(3));
    assert_eq!(round["charged_by_retries"], round["double_charged"]);

    let named = "1 fault switched on, not by this run: gateway.after-charge=delay=";
    assert!(says(&text, named));
    assert!(page(out.path()).contains(named));
    let sale = format!("{SALE} --users 2 --target {url}");
    assert!(says(&loadtest(&sale, out.path()).await.1, named));

    assert_eq!(super::suggestions::paste(out.path(), "To switch the fault off").await.0, Some(0));
    assert!(!says(&loadtest(&sale, out.path()).await.1, "switched on"));
}

#[tokio::test]
async fn the_lock_alone_may_oversell_only_if_a_fault_pauses_its_holders() {
    let cases = [
        ("raft-unfenced", "inventory", json!({ "effect": "pause=7s", "percent": 15 }), 0),
        ("raft-unfenced", "inventory", json!({ "effect": "pause=7s", "percent": 15, "scope": "gala" }), 1),
        ("raft-unfenced", "inventory", json!({ "effect": "delay=7s", "percent": 15 }), 1),
        ("raft-unfenced", "billing", json!({ "effect": "pause=7s", "percent": 15 }), 1),
        ("raft", "inventory", json!({ "effect": "pause=7s", "percent": 15 }), 1),
    ];
    for_each_at_once(cases, async |(strategy, service, rule, expected)| {
        let point = json!({ "point": format!("{service}.critical-section"), "rule": rule });
        let proxy = ShopProxy::editing(move |path, body| {
            if path == "/v1/faults" {
                *body = json!({ "points": [point] });
            } else if path.starts_with("/v1/audit/") {
                body["oversold"] = json!(1);
                body["invariants"]["I2"]["verdict"] = json!("fail");
            }
        });
        let (proxy, out) = (proxy.await, tempfile::tempdir().unwrap());
        let words =
            format!("{COMPARE} --strategies {strategy} --buyers 4 --capacity 2 --target {}", proxy.url);
        let (status, text) = loadtest(&words, out.path()).await;
        assert_eq!(status, Some(expected), "{strategy}, {service}, {rule}");
        assert_eq!(says(&text, "only a write check stops a paused holder"), expected == 0);
    })
    .await;
}

#[tokio::test]
async fn extra_charges_are_not_reported_as_a_number_of_cards() {
    let proxy = ShopProxy::editing(|path, audit| {
        if path.starts_with("/v1/audit/") {
            audit["double_charged"] = json!(56);
            audit["invariants"]["I4"]["verdict"] = json!("fail");
        }
    });
    let (proxy, out) = (proxy.await, tempfile::tempdir().unwrap());
    for (words, shown) in [
        (format!("{SALE} --users 2 --report-file report.html"), "made 56 extra charges"),
        (
            "compare --quick --experiments lost-reply --buyers 2".to_owned(),
            "Extra charges when 2 replies lost",
        ),
    ] {
        let (_, text) = loadtest(&format!("{words} --target {}", proxy.url), out.path()).await;
        assert!(says(&text, shown));
        let page = page(out.path());
        assert!(page.contains("<b>56</b> <b>extra charges</b>"));
        assert!(!says(&text, "56 cards"));
        assert!(!page.contains("56 cards"));
    }
}

#[thorough::only]
#[tokio::test]
async fn traffic_ends_with_one_reason_when_half_of_its_rates_are_unknown() {
    let (toy, out) = (ToyShop::start(Some(Defect::IsBusyAtFirst)).await, tempfile::tempdir().unwrap());
    let words = format!("compare --experiments traffic --rates 1,3,500,1000 --target {}", toy.base());
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(2));
    let curve = &report(out.path())["experiments"][0]["traffic"];
    assert_eq!(curve["not_run"], json!([1, 3]));
    assert_eq!([0, 1].map(|at| &curve["points"][at]["rate"]), [500, 1000]);
    assert_eq!(text.matches("could not keep up").count(), 1);
    assert!(says(&text, "Left out, because they could not change the result: 1 and 3 per second"));
}

#[tokio::test]
async fn seats_that_are_sold_and_still_on_offer_are_in_the_headline_and_in_the_chart() {
    let proxy = ShopProxy::editing(|path, audit| {
        if path.starts_with("/v1/audit/") {
            // 6 of 10 seats are sold, and only one was subtracted.
            audit["available"] = json!(9);
            audit["invariants"]["I1"]["verdict"] = json!("fail");
        }
    });
    let (proxy, out) = (proxy.await, tempfile::tempdir().unwrap());
    let flags = "--strategy none --users 6 --capacity 10 --report-file report.html";
    loadtest(&format!("{SALE} {flags} --target {}", proxy.url), out.path()).await;
    let result = &report(out.path())["result"];
    assert_eq!(result["verdict"], "damage");
    assert_eq!(
        result["story"]["happened"],
        "Without a lock, the shop sold 6 tickets for 10 seats. It still offers 5 seats that it has \
         already sold."
    );
    let page = page(out.path());
    let (first_screen, chart) = page.split_once("Tickets against seats").unwrap();
    assert!(first_screen.contains("<b>5</b> <b>sold seats still on offer</b>"));
    assert!(chart.contains("<path class=\"offered\""));
}

#[tokio::test]
async fn a_database_that_cannot_be_opened_is_blamed_on_its_flag() {
    let (_port, url) = crate::conclusions::stopped_shop();
    let cases = [("hunter2", "the password in --database-url"), ("***", "In --database-url, replace ***")];
    for_each_at_once(cases, async |(password, advice)| {
        let url = url.replace("http://", &format!("postgres://ana:{password}@"));
        let out = tempfile::tempdir().unwrap();
        let (status, text) = loadtest(&format!("sale --database-url {url}"), out.path()).await;
        assert_eq!(status, Some(3));
        assert!(text.contains(advice));
        assert!(!text.contains("DATABASE_URL"));
        assert!(!text.contains("hunter2"));
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn none_of_our_scripts_passes_on_an_incomplete_audit() {
    let scripts = [
        ("double-click.js", "-e BUYERS=2"),
        ("last-ticket.js", "-e BUYERS=2"),
        ("arrival-rate.js", "-e RATE=1 -e DURATION=1s"),
        ("ramp.js", "--stage 500ms:2 -e P95_MS=60000"),
    ];
    // Without the payment gateway, the audit counts 0 charges, and can still fail for its seats.
    let cases =
        [("pass", 0), ("unknown", 99), ("fail", 99)].map(|audit| scripts.map(|script| (script, audit)));
    for_each_at_once(cases.concat(), async |((script, flags), (verdict, status))| {
        let proxy = ShopProxy::editing(move |path, audit| {
            if path.starts_with("/v1/audit/") {
                audit["verdict"] = json!(verdict);
            }
        });
        let (proxy, out) = (proxy.await, tempfile::tempdir().unwrap());
        let mut command = command(&format!("run {flags} -e BASE_URL={}", proxy.url), out.path());
        command.arg(format!("{}/scripts/{script}", env!("CARGO_MANIFEST_DIR")));
        assert_eq!(run(&mut command).await.0, Some(status), "{script}, {verdict}");
    })
    .await;
}

#[tokio::test]
async fn the_table_is_printed_although_the_folder_of_the_report_has_gone() {
    let out = tempfile::tempdir().unwrap();
    let folder = out.path().join("reports");
    let proxy =
        ShopProxy::editing(move |_, _| _ = std::fs::rename(&folder, folder.with_extension("moved"))).await;
    let words = format!("{COMPARE} --buyers 9 --capacity 4 --out reports --target {}", proxy.url);
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(3));
    assert!(has_row(&text, "9 buyers want 4 seats inventory 5 0 0"));
    assert!(text.contains("cannot write reports/report.json"));
    assert!(!text.contains("Result: "));
    assert!(!text.contains("Charts: "));
}
