//! A sale tests "charge once" only if buyers click twice.

use serde_json::{Value, json};

use crate::stalls::{INVARIANT_VIOLATED, repeat_until_contested};
use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, loadtest, real_shop, report, run, says};

const SALE: &str = "sale --users 4 --iterations 1 --events 1 --threshold double_charged==0 --threshold \
    error-rate==0 --report-file report.json --report-file r.html";

#[tokio::test]
async fn the_threshold_on_double_charges_needs_a_buyer_who_has_bought_with_a_double_click() {
    let forgets = Some(Defect::ForgetsKeys);
    let cases = [
        ("--capacity 3", None, "untested", 0, "Not tested: double charges."),
        ("--capacity 3", forgets, "untested", 0, "--double-clicks 20"),
        (
            "--capacity 3 --double-clicks 100%",
            None,
            "pass",
            0,
            "3 buyers bought with a double click, and the shop charged no card twice.",
        ),
        (
            "--capacity 9 --double-clicks 50",
            forgets,
            "fail",
            1,
            "made 2 extra charges. With the lock and check, the shop sold 6 tickets for 9 seats. This \
             was not expected",
        ),
    ];
    for_each_at_once(cases, async |(flags, defect, verdict, status, words)| {
        let (toy, out) = (ToyShop::start(defect).await, tempfile::tempdir().unwrap());
        let mut command = command(&format!("{SALE} {flags} --host {}", toy.base()), out.path());
        // A sale suggests double clicks only when it has tested the seats.
        let (exit, text) = match verdict {
            "untested" => repeat_until_contested(&mut command).await,
            _ => run(&mut command).await,
        };
        let checks = &report(out.path())["result"]["checks"];
        assert_eq!(exit, Some(status), "{flags}");
        assert_eq!(checks[0]["verdict"], json!(verdict), "{flags}");
        assert_eq!(checks[1]["verdict"], "pass", "a second click is not an error");
        let page = std::fs::read_to_string(out.path().join("r.html")).unwrap();
        assert!(says(&text, words), "{words}");
        assert!(page.contains(words.split('.').next().unwrap()), "{words}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn double_charges_occur_only_without_the_lock_and_match_the_ledger() {
    let (target, out) = (real_shop().await, tempfile::tempdir().unwrap());
    let shop = &target.shop;
    // The delay keeps the first click between its read and its write, so the second one overlaps it even on a
    // busy machine.
    let fault = shop.http().put(format!("{}/v1/faults/checkout.critical-section", shop.base()));
    fault.json(&json!({ "effect": "delay=500ms" })).send().await.unwrap().error_for_status().unwrap();
    let script = "capacity = 100\n\
        double_clicks = '100%'\n\
        stages = [{ duration = 0, target = 4 }, { duration = 1, target = 4 }]";
    std::fs::write(out.path().join("s.toml"), script).unwrap();
    let words = SALE.replace("--users 4 --iterations 1", "--script s.toml");
    let gateway = &shop.instances("gateway").await.unwrap()[0];
    let count_payments = async || {
        let answer = shop.http().get(format!("{gateway}/v1/audit-ids")).send().await.unwrap();
        let ledger: Value = answer.json().await.unwrap();
        ledger["purchase_ids"].as_array().unwrap().len() as u64
    };
    let sale = async |charge_strategy| {
        let words = format!("{words} --charge-strategy {charge_strategy} --target {}", shop.base());
        // The buyers of a sale do not retry, so an election can leave some without a ticket.
        testkit::repeat_until("the shop serves each buyer", async || {
            let payments_before = count_payments().await;
            let (status, text) = loadtest(&words, out.path()).await;
            let figures = report(out.path())["figures"].take();
            // Subtract the probe purchase's payment.
            let payments = count_payments().await - payments_before - 1;
            let has_served_all = figures["total"]["errors"] == 0;
            (has_served_all || status == INVARIANT_VIOLATED).then_some((status, text, figures, payments))
        })
        .await
    };

    let (status, text, figures, payments) = sale("none").await;
    let too_many = payments - figures["total"]["count"].as_u64().unwrap() / 2;
    assert_eq!(status, Some(4));
    assert_eq!(figures["tickets"]["double_charged"], json!(too_many));
    assert!(says(&text, "Both clicks of a buyer found no earlier purchase"), "{text}");
    assert!(says(&text, "expected with --charge-strategy none"), "{text}");
    assert!(says(&text, "checkout.critical-section=delay=500ms"), "{text}");

    let (status, text, figures, _) = sale("raft").await;
    assert_eq!(status, Some(0));
    assert_eq!(figures["tickets"]["double_charged"], json!(0));
    assert!(text.contains("threshold met: double_charged == 0"), "{text}");
}
