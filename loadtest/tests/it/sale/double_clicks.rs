//! `loadtest sale` tests for double charges only if buyers click twice, that is, send a purchase twice with
//! the same idempotency key.

use serde_json::{Value, json};

use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_phrase, loadtest, read_report, real_shop, run};

const SALE: &str = "sale --users 4 --iterations 1 --events 1 --threshold double_charged==0 \
    --threshold error-rate==0 --report-file report.json --report-file r.html";

#[tokio::test]
async fn the_threshold_on_double_charges_needs_a_buyer_who_has_bought_with_a_double_click() {
    let forgets_keys = Some(Defect::ForgetsKeys);
    // (flags, defect, verdict of the `double_charged` threshold, exit status, message)
    let cases = [
        ("--capacity 3", None, "untested", exit::UNKNOWN, "Not tested: double charges."),
        ("--capacity 3", forgets_keys, "untested", exit::UNKNOWN, "--double-clicks 20"),
        (
            "--capacity 3 --double-clicks 100%",
            None,
            "pass",
            exit::OK,
            "3 buyers bought with a double click, and the shop charged no card twice.",
        ),
        (
            "--capacity 9 --double-clicks 50",
            forgets_keys,
            "fail",
            exit::VIOLATION,
            "made 2 extra charges. With the lock and check, the shop sold 6 tickets for 9 seats. This \
             was not expected",
        ),
    ];

    for_each_concurrent(cases, async |(flags, defect, verdict, expected_status, message)| {
        let toy = ToyShop::start(defect).await;
        let dir = tempfile::tempdir().unwrap();
        let mut command = command(&format!("{SALE} {flags} --host {}", toy.base()), dir.path());
        // A sale suggests double clicks only when it has tested the seats.
        let (status, output) = match verdict {
            "untested" => repeat_until_contested(&mut command).await,
            _ => run(&mut command).await,
        };
        let checks = &read_report(dir.path())["result"]["checks"];

        assert_eq!(status, Some(expected_status), "{flags}");
        assert_eq!(checks[0]["verdict"], json!(verdict), "{flags}");
        assert_eq!(checks[1]["verdict"], "pass", "a second click is not an error");

        let page = std::fs::read_to_string(dir.path().join("r.html")).unwrap();
        assert!(has_phrase(&output, message), "{message}");
        // In the HTML report, look only for the message's first sentence.
        assert!(page.contains(message.split('.').next().unwrap()), "{message}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn double_charges_occur_only_without_the_lock_and_match_the_ledger() {
    let target = real_shop().await;
    let dir = tempfile::tempdir().unwrap();
    let shop = &target.shop;
    // The delay keeps the first click between its read and its write, so the second one overlaps it even on a
    // busy machine.
    let fault = shop.http().put(format!("{}/v1/faults/checkout.critical-section", shop.base()));
    fault.json(&json!({ "effect": "delay=500ms" })).send().await.unwrap().error_for_status().unwrap();

    let script = "capacity = 100\n\
        double_clicks = '100%'\n\
        stages = [{ duration = 0, target = 4 }, { duration = 1, target = 4 }]";
    std::fs::write(dir.path().join("s.toml"), script).unwrap();
    let args = SALE.replace("--users 4 --iterations 1", "--script s.toml");

    let gateway = &shop.instances("gateway").await.unwrap()[0];
    let count_payments = async || {
        let response = shop.http().get(format!("{gateway}/v1/audit-ids")).send().await.unwrap();
        let ledger: Value = response.json().await.unwrap();
        ledger["purchase_ids"].as_array().unwrap().len() as u64
    };
    let sale = async |charge_strategy| {
        let args = format!("{args} --charge-strategy {charge_strategy} --target {}", shop.base());
        // The buyers of a sale do not retry, so an election can leave some without a ticket.
        testkit::repeat_until("the shop serves each buyer", async || {
            let payments_before = count_payments().await;
            let (status, output) = loadtest(&args, dir.path()).await;
            let figures = read_report(dir.path())["figures"].take();
            // Subtract the probe purchase's payment.
            let payments = count_payments().await - payments_before - 1;
            let has_served_all = figures["total"]["errors"] == 0;
            (has_served_all || status == Some(exit::VIOLATION)).then_some((status, output, figures, payments))
        })
        .await
    };

    // Without the lock, there are extra payments. Each buyer sends two requests, and should pay once.
    let (status, output, figures, payments) = sale("none").await;
    let extra_payments = payments - figures["total"]["count"].as_u64().unwrap() / 2;
    assert_eq!(status, Some(exit::THRESHOLD_MISSED));
    assert_eq!(figures["tickets"]["double_charged"], json!(extra_payments));
    assert!(has_phrase(&output, "Both clicks of a buyer found no earlier purchase"), "{output}");
    assert!(has_phrase(&output, "expected with --charge-strategy none"), "{output}");
    assert!(has_phrase(&output, "checkout.critical-section=delay=500ms"), "{output}");

    // With the lock, there are none.
    let (status, output, figures, _) = sale("raft").await;
    assert_eq!(status, Some(exit::OK));
    assert_eq!(figures["tickets"]["double_charged"], json!(0));
    assert!(output.contains("threshold met: double_charged == 0"), "{output}");
}
