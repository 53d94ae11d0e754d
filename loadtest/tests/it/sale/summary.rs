//! A sale's final summary: its explanation, timings and thresholds.

use std::process::Stdio;

use serde_json::json;
use testkit::{DEADLINE, end_of, eventually};

use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, loadtest, report, run, says};

#[tokio::test]
async fn a_sale_first_says_what_happened_and_the_command_that_it_suggests_works() {
    let (toy, out) = (ToyShop::start(Some(Defect::SellsForever)).await, tempfile::tempdir().unwrap());
    let flags = format!("--users 5 --iterations 1 --events 1 --capacity 3 --host {}", toy.base());
    let words = format!("sale --strategy none {flags} --report-file r.html --report-file r.md");
    let (status, text) = repeat_until_contested(&mut command(&words, out.path())).await;
    let happened = "Without a lock, the shop sold 5 tickets for 3 seats: 2 too many.";
    let ending = &text[text.find(happened).unwrap()..];
    assert!(says(ending, "read the same number of free seats"));
    assert!(says(ending, "is expected with --strategy none"));
    assert_eq!(status, Some(0));
    assert!(ending.contains("\nResult: DAMAGE, exit status 0. Damage was expected"));
    // The suggested command begins with the path of the program, which can contain any word.
    let next =
        ending.split_once("To see the lock and check prevent this:\n").unwrap().1.lines().next().unwrap();
    let prose = ending.replace(next, "").replace("lock and check", "");
    assert!(!prose.contains("check"), "{text}");
    assert!(!prose.contains("audit"), "{text}");
    assert!(!text.contains("race reproduced"), "{text}");
    for name in ["r.html", "r.md"] {
        let file = std::fs::read_to_string(out.path().join(name)).unwrap();
        assert!(file.find(happened).unwrap() < file.find("Result: DAMAGE").unwrap(), "{name}");
    }

    assert!(
        next.ends_with(&format!("loadtest sale {flags} --strategy raft")) || next.contains("loadtest' sale"),
        "{next}"
    );
    let (status, text) = run(testkit::command("sh").args(["-c", next]).current_dir(out.path())).await;
    assert_eq!(status, Some(1), "this shop's lock is broken");
    assert!(says(&text, "2 too many. This was not expected"), "this shop's lock is broken");
}

#[thorough::only]
#[tokio::test]
async fn tickets_and_rejections_are_timed_separately_without_the_wait_for_a_rival() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    // The second buyer comes after 4 seconds, so the first one waits for a rival as long as it may: 1.5
    // seconds.
    let flags =
        "--users 2 --increase-rate 0.25 --iterations 1 --events 1 --capacity 1 --transaction-log t.json";
    let (_, text) =
        loadtest(&format!("sale {flags} --report-file report.json --host {}", toy.base()), out.path()).await;
    let report = report(out.path());
    let figures = &report["figures"];
    let [ticket, sold_out] =
        ["ticket_ms", "sold_out_ms"].map(|it| figures["tickets"][it]["max"].as_f64().unwrap());
    assert_ne!(ticket, sold_out);
    assert!(text.contains("\ntime to a ticket  "));
    assert!(text.contains("\ntime to \"sold out\"  "));

    let log = std::fs::read_to_string(out.path().join("t.json")).unwrap();
    let logged =
        log.lines().map(|line| line.parse::<serde_json::Value>().unwrap()["run_time"].as_f64().unwrap());
    let counted = report["transaction_metrics"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|it| it["response_time_maximum"].as_f64());
    let times: Vec<_> = logged.chain(counted).collect();
    assert!(times.len() > 2, "{times:?}");
    assert!(times.iter().all(|ms| *ms < ticket.max(sold_out) + 1400.0), "{times:?}");
}

#[thorough::only]
#[tokio::test]
async fn a_threshold_on_the_rate_is_judged_by_the_rate_that_is_shown() {
    // The second plan has no steady stage.
    for_each_at_once(["4,0s;4,2s;0,0s", "4,1s;0,1s"], async |plan| {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let mut command = command(&format!("sale --test-plan {plan} --report-file report.json"), out.path());
        for rule in
            ["rps > 0.001", "rps>=99999999 for POST /v1/purchases", "rps > 1 for GET /", "p95 < 1 for GET /"]
        {
            command.args(["--threshold", rule]);
        }
        let (_, text) = run(command.args(["--host", &toy.base()])).await;
        let report = report(out.path());
        let (checks, per_s) = (&report["result"]["checks"], &report["figures"]["total"]["per_s"]);
        let judged = [0, 1, 2, 3].map(|at| json!([checks[at]["verdict"], checks[at]["value"]]));
        let unknown = json!(["unknown", null]);
        assert_eq!(judged, [json!(["pass", per_s]), json!(["fail", per_s]), unknown.clone(), unknown]);
        assert!(!text.contains("\"level\""), "goose has logged a line");
    })
    .await;
}

#[tokio::test]
async fn after_ctrl_c_a_threshold_is_incomplete_unless_the_rest_of_the_sale_could_not_change_it() {
    let cases = [
        ("sold>=500", "incomplete", 3),
        ("sold<500", "incomplete", 3),
        ("p95<0.001", "incomplete", 3),
        ("sold>0", "pass", 3),
        ("sold==0", "fail", 4),
        ("max<0.001", "fail", 4),
    ];
    for_each_at_once(cases, async |(rule, verdict, status)| {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let words =
            format!("sale --users 1 --run-time 10m --threshold {rule} --report-file report.json --host");
        let mut command = command(&format!("{words} {}", toy.base()), out.path());
        let sale = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        // The first sale is the probe purchase.
        eventually(DEADLINE, "a sale", async || (toy.sales() > 1).then_some(())).await;
        assert_eq!(end_of(sale, Some("INT")).await.status.code(), Some(status), "{rule}");
        let result = &report(out.path())["result"];
        assert_eq!(result["checks"][0]["verdict"], verdict, "{rule}");
        assert_eq!(result["verdict"], if status == 3 { "incomplete" } else { "fail" }, "{rule}");
    })
    .await;
}
