//! A sale's final summary: its explanation, timings and thresholds.

use std::process::Stdio;

use serde_json::json;
use testkit::{DEADLINE, end_of, eventually};

use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_phrase, loadtest, read_report, run};

#[tokio::test]
async fn a_sale_first_says_what_happened_and_the_command_that_it_suggests_works() {
    let toy = ToyShop::start(Some(Defect::SellsForever)).await;
    let dir = tempfile::tempdir().unwrap();
    let flags = format!("--users 5 --iterations 1 --events 1 --capacity 3 --host {}", toy.base());
    let args = format!("sale --strategy none {flags} --report-file r.html --report-file r.md");
    let (status, output) = repeat_until_contested(&mut command(&args, dir.path())).await;
    let headline = "Without a lock, the shop sold 5 tickets for 3 seats: 2 too many.";
    let summary = &output[output.find(headline).unwrap()..];

    assert!(has_phrase(summary, "read the same number of free seats"));
    assert!(has_phrase(summary, "is expected with --strategy none"));
    assert_eq!(status, Some(exit::OK));
    assert!(summary.contains("\nResult: DAMAGE, exit status 0. Damage was expected"));

    // The explanation must avoid our jargon. Ignore the suggested command, whose path can contain any word.
    let suggestion =
        summary.split_once("To see the lock and check prevent this:\n").unwrap().1.lines().next().unwrap();
    let prose = summary.replace(suggestion, "").replace("lock and check", "");
    assert!(!prose.contains("check"), "{output}");
    assert!(!prose.contains("audit"), "{output}");
    assert!(!output.contains("race reproduced"), "{output}");
    for name in ["r.html", "r.md"] {
        let file = std::fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(file.find(headline).unwrap() < file.find("Result: DAMAGE").unwrap(), "{name}");
    }

    assert!(!output.contains("add --report-file"), "{output}");

    // Run the suggested command. The program's path may be quoted in it.
    assert!(
        suggestion.ends_with(&format!("loadtest sale {flags} --strategy raft"))
            || suggestion.contains("loadtest' sale"),
        "{suggestion}"
    );

    let (status, output) = run(testkit::command("sh").args(["-c", suggestion]).current_dir(dir.path())).await;
    assert_eq!(status, Some(exit::VIOLATION), "this shop's lock is broken");
    assert!(has_phrase(&output, "2 too many. This was not expected"), "this shop's lock is broken");
    assert!(output.contains("add --report-file sale.html"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn tickets_and_rejections_are_timed_separately_without_the_wait_for_a_rival() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    // The last seat's buyer waits up to 1.5 seconds for a rival. Here that wait times out, because the second
    // buyer comes after 4 seconds.
    let flags =
        "--users 2 --increase-rate 0.25 --iterations 1 --events 1 --capacity 1 --transaction-log t.json";
    let (_, output) =
        loadtest(&format!("sale {flags} --report-file report.json --host {}", toy.base()), dir.path()).await;
    let report = read_report(dir.path());
    let figures = &report["figures"];
    let [ticket_ms, sold_out_ms] =
        ["ticket_ms", "sold_out_ms"].map(|field| figures["tickets"][field]["max"].as_f64().unwrap());

    assert_ne!(ticket_ms, sold_out_ms);
    assert!(output.contains("\ntime to a ticket  "));
    assert!(output.contains("\ntime to \"sold out\"  "));

    // goose's transaction times, in its log and its metrics, must exclude those 1.5 seconds.
    let log = std::fs::read_to_string(dir.path().join("t.json")).unwrap();
    let logged =
        log.lines().map(|line| line.parse::<serde_json::Value>().unwrap()["run_time"].as_f64().unwrap());
    let counted = report["transaction_metrics"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|row| row["response_time_maximum"].as_f64());
    let times: Vec<_> = logged.chain(counted).collect();

    assert!(times.len() > 2, "{times:?}");
    assert!(times.iter().all(|ms| *ms < ticket_ms.max(sold_out_ms) + 1400.0), "{times:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_threshold_on_the_rate_is_judged_by_the_rate_that_is_shown() {
    // goose's plans are lists of `users,duration` stages. The second plan has no steady stage.
    for_each_concurrent(["4,0s;4,2s;0,0s", "4,1s;0,1s"], async |plan| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let mut command = command(&format!("sale --test-plan {plan} --report-file report.json"), dir.path());
        let rules =
            ["rps > 0.001", "rps>=99999999 for POST /v1/purchases", "rps > 1 for GET /", "p95 < 1 for GET /"];
        for rule in rules {
            command.args(["--threshold", rule]);
        }
        let (_, output) = run(command.args(["--host", &toy.base()])).await;
        let report = read_report(dir.path());
        let checks = &report["result"]["checks"];
        let per_s = &report["figures"]["total"]["per_s"];
        let verdict_and_value = |index: usize| json!([checks[index]["verdict"], checks[index]["value"]]);

        assert_eq!(verdict_and_value(0), json!(["pass", per_s]));
        assert_eq!(verdict_and_value(1), json!(["fail", per_s]));
        // A sale sends no `GET /`.
        assert_eq!(verdict_and_value(2), json!(["unknown", null]));
        assert_eq!(verdict_and_value(3), json!(["unknown", null]));
        assert!(!output.contains("\"level\""), "goose has logged a line");
    })
    .await;
}

#[tokio::test]
async fn after_ctrl_c_a_threshold_is_incomplete_unless_the_rest_of_the_sale_could_not_change_it() {
    // (threshold, its verdict, exit status)
    let cases = [
        ("sold>=500", "incomplete", exit::ERROR),
        ("sold<500", "incomplete", exit::ERROR),
        ("p95<0.001", "incomplete", exit::ERROR),
        ("sold>0", "pass", exit::ERROR),
        ("sold==0", "fail", exit::THRESHOLD_MISSED),
        ("max<0.001", "fail", exit::THRESHOLD_MISSED),
    ];

    for_each_concurrent(cases, async |(rule, verdict, status)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let args =
            format!("sale --users 1 --run-time 10m --threshold {rule} --report-file report.json --host");
        let mut command = command(&format!("{args} {}", toy.base()), dir.path());
        let sale = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        // The first sale is the probe purchase.
        eventually(DEADLINE, "a sale", async || (toy.sales() > 1).then_some(())).await;

        assert_eq!(end_of(sale, Some("INT")).await.status.code(), Some(status), "{rule}");

        let result = &read_report(dir.path())["result"];
        assert_eq!(result["checks"][0]["verdict"], verdict, "{rule}");
        assert_eq!(result["verdict"], if status == exit::ERROR { "incomplete" } else { "fail" }, "{rule}");
    })
    .await;
}
