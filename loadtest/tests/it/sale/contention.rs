//! `loadtest sale` passes only if buyers competed for an event's last seat. Otherwise a broken lock could go
//! unnoticed, so the verdict is "untested".

use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, has_phrase, has_row, loadtest, read_report, run};

/// The audit's index among a report's checks.
const AUDIT_CHECK: usize = 1;

/// Runs a sale against a mock shop. Returns the exit status, the output and the JSON report. The
/// report's first check is the threshold `oversold==0`, and its second is the audit.
async fn sale(defect: Option<Defect>, flags: &str) -> (Option<i32>, String, serde_json::Value) {
    let toy = ToyShop::start(defect).await;
    let dir = tempfile::tempdir().unwrap();
    let args =
        format!("sale {flags} --threshold oversold==0 --report-file report.json --host {}", toy.base());
    let (status, output) = loadtest(&args, dir.path()).await;
    (status, output, read_report(dir.path()))
}

#[tokio::test]
#[ignore = "slow"]
async fn a_sale_without_contention_is_untested_and_its_suggested_flags_fix_that() {
    // (flags, strategy, defect, exit status once the suggested flags are added)
    let cases = [
        // With enough seats for everyone, even a shop that never sells out looks correct.
        ("--users 6 --iterations 1", "raft", Some(Defect::SellsForever), exit::VIOLATION),
        ("--users 6 --iterations 1", "atomic", None, exit::OK),
        ("--users 6 --iterations 1", "none", Some(Defect::SellsForever), exit::THRESHOLD_MISSED),
    ];

    for_each_concurrent(cases, async |(flags, strategy, defect, expected_status)| {
        let flags = format!("{flags} --strategy {strategy}");
        let (status, output, report) = sale(defect, &flags).await;
        assert_eq!(status, Some(exit::UNKNOWN), "{flags}");
        assert_eq!(report["result"]["verdict"], "untested", "{flags}");
        // Columns: verdict, strategy, tickets sold, seats oversold.
        assert!(has_row(&output, &format!("untested {strategy} 6 0")), "{output}");
        assert!(output.contains("threshold untested: oversold == 0"), "{output}");
        assert!(!output.contains("PASS"), "{output}");

        assert!(has_phrase(&output, "competed for the last seat of 0 of 20 events"), "{output}");
        assert!(has_phrase(&output, "but that proves nothing"), "{output}");

        // The audit's message ends with the suggested flags.
        let audit_message = report["result"]["checks"][AUDIT_CHECK]["observed"].as_str().unwrap();
        let (_, advice) = audit_message.rsplit_once(": ").unwrap();
        assert!(report["result"]["story"]["next"]["command"].as_str().unwrap().ends_with(advice));

        // The last seat's buyer waits for a rival, but a machine stall can make that wait time out.
        let (status, report) = testkit::repeat_until("the advice lets buyers compete", async || {
            let (status, _, report) = sale(defect, &format!("{flags} {advice}")).await;
            let had_contest = report["figures"]["tickets"]["contested"] != 0;
            (had_contest || status == Some(exit::VIOLATION)).then_some((status, report))
        })
        .await;
        assert_eq!(status, Some(expected_status));
        assert_eq!(report["figures"]["tickets"]["contested"], 1);
        assert_eq!(report["result"]["verdict"], if defect.is_some() { "fail" } else { "pass" });
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_single_user_sale_is_untested_unless_it_oversells() {
    let cases = [(None, exit::UNKNOWN, "untested"), (Some(Defect::SellsForever), exit::VIOLATION, "fail")];
    for_each_concurrent(cases, async |(defect, expected_status, verdict)| {
        let (status, output, report) = sale(defect, "--users 1 --iterations 2 --events 1 --capacity 1").await;
        assert_eq!(status, Some(expected_status));
        assert_eq!(report["result"]["verdict"], verdict);
        assert_eq!(report["result"]["checks"][0]["verdict"], verdict, "the threshold");
        assert_eq!(output.contains("--users 20"), defect.is_none(), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_advice_names_a_throttle_that_keeps_the_buyers_apart() {
    let (_, _, report) = sale(None, "--users 4 --iterations 1 --throttle-requests 10").await;
    let audit_message = report["result"]["checks"][AUDIT_CHECK]["observed"].as_str().unwrap();
    assert!(audit_message.contains("leave out --throttle-requests"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_flag_overrides_the_script_even_with_its_default_value() {
    // (flag, value of `LOADTEST_EVENTS`, expected seats as events × capacity)
    let cases = [("", None, 3 * 7), (" --capacity 40", None, 3 * 40), ("", Some("20"), 20 * 7)];
    for_each_concurrent(cases, async |(flag, events, seats)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let script = "events = 3\ncapacity = 7\nstages = [{ duration = '200ms', target = 1 }]";
        std::fs::write(dir.path().join("s.toml"), script).unwrap();
        let args = format!("sale --script s.toml --report-file report.json --host {}{flag}", toy.base());
        run(command(&args, dir.path()).envs(events.map(|count| ("LOADTEST_EVENTS", count)))).await;

        assert_eq!(read_report(dir.path())["figures"]["tickets"]["seats"], seats);
    })
    .await;
}

#[tokio::test]
async fn quick_changes_only_defaults_and_ignores_the_variable_of_compare() {
    // (flags, variable, seats per event, double clicks)
    let cases = [
        ("--quick --test-plan 1,200ms;0,0", None, 4, "20 %"),
        ("--test-plan 1,200ms;0,0", Some(("LOADTEST_QUICK", "1")), 40, "0 %"),
        ("--quick --script s.toml", None, 7, "5 %"),
        ("--quick --script s.toml --double-clicks 0", Some(("LOADTEST_CAPACITY", "100")), 100, "0 %"),
    ];
    for_each_concurrent(cases, async |(flags, variable, capacity, double_clicks)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let script = "capacity = 7\ndouble_clicks = 5\nstages = [{ duration = '200ms', target = 1 }]";
        std::fs::write(dir.path().join("s.toml"), script).unwrap();
        let args = format!("sale {flags} --report-file report.json --host {}", toy.base());
        run(command(&args, dir.path()).envs(variable)).await;

        let figures = &read_report(dir.path())["figures"];
        assert_eq!(figures["tickets"]["seats"], 20 * capacity, "{flags}");
        assert_eq!(figures["options"]["double clicks"], double_clicks, "{flags}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_shipped_script_and_the_first_example_find_a_broken_lock_and_pass_a_right_one() {
    let (_, help) = loadtest("sale --help", std::path::Path::new("/")).await;
    let example = help.split_once("Examples:\n  loadtest sale ").unwrap().1.lines().next().unwrap();
    let script = concat!("--script=", env!("CARGO_MANIFEST_DIR"), "/scripts/steady.toml");
    let cases = [example, script].map(|flags| [(flags, None), (flags, Some(Defect::SellsForever))]);
    for_each_concurrent(cases.concat(), async |(flags, defect)| {
        let toy = ToyShop::start(defect).await;
        let dir = tempfile::tempdir().unwrap();
        let mut command =
            command(&format!("sale --report-file report.json --host {}", toy.base()), dir.path());
        if flags == script {
            // The path of the script may have spaces.
            command.arg(flags);
        } else {
            command.args(flags.split(' '));
        }
        run(&mut command).await;

        let checks = &read_report(dir.path())["result"]["checks"];
        let audit = checks.as_array().unwrap().last().unwrap();
        assert_eq!(audit["verdict"], if defect.is_some() { "fail" } else { "pass" }, "{flags}");
    })
    .await;
}
