//! A sale passes only if buyers competed for a last seat.

use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, has_row, loadtest, report, run, says};

async fn sale(defect: Option<Defect>, flags: &str) -> (Option<i32>, String, serde_json::Value) {
    let (toy, out) = (ToyShop::start(defect).await, tempfile::tempdir().unwrap());
    let words =
        format!("sale {flags} --threshold oversold==0 --report-file report.json --host {}", toy.base());
    let (status, text) = loadtest(&words, out.path()).await;
    (status, text, report(out.path()))
}

#[thorough::only]
#[tokio::test]
async fn a_sale_without_contention_is_untested_and_its_suggested_flags_fix_that() {
    let cases = [
        // With enough seats for everyone, even a shop that never sells out looks correct.
        ("--users 6 --iterations 1", "raft", Some(Defect::SellsForever), 1),
        ("--users 6 --iterations 1", "atomic", None, 0),
        ("--users 6 --iterations 1", "none", Some(Defect::SellsForever), 4),
    ];
    for_each_at_once(cases, async |(flags, strategy, defect, status_of_test)| {
        let flags = format!("{flags} --strategy {strategy}");
        let (status, text, report) = sale(defect, &flags).await;
        assert_eq!(status, Some(0), "{flags}");
        assert_eq!(report["result"]["verdict"], "untested", "{flags}");
        assert!(has_row(&text, &format!("untested {strategy} 6 0")), "{text}");
        assert!(text.contains("threshold untested: oversold == 0"), "{text}");
        assert!(!text.contains("PASS"), "{text}");

        assert!(says(&text, "competed for the last seat of 0 of 20 events"), "{text}");
        assert!(says(&text, "but that proves nothing"), "{text}");

        let advice = report["result"]["checks"][1]["observed"].as_str().unwrap().rsplit_once(": ").unwrap().1;
        assert!(report["result"]["story"]["next"]["command"].as_str().unwrap().ends_with(advice));
        // During a stall, the buyer of the last seat stops waiting for a rival.
        let (status, report) = testkit::repeat_until("the advice lets buyers compete", async || {
            let (status, _, report) = sale(defect, &format!("{flags} {advice}")).await;
            let had_contest = report["figures"]["tickets"]["contested"] != 0;
            (had_contest || status == crate::stalls::INVARIANT_VIOLATED).then_some((status, report))
        })
        .await;
        assert_eq!(status, Some(status_of_test));
        assert_eq!(report["figures"]["tickets"]["contested"], 1);
        assert_eq!(report["result"]["verdict"], if defect.is_some() { "fail" } else { "pass" });
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_single_user_sale_is_untested_unless_it_oversells() {
    let cases = [(None, 0, "untested"), (Some(Defect::SellsForever), 1, "fail")];
    for_each_at_once(cases, async |(defect, status, verdict)| {
        let (exit, text, report) = sale(defect, "--users 1 --iterations 2 --events 1 --capacity 1").await;
        assert_eq!(exit, Some(status));
        assert_eq!(report["result"]["verdict"], verdict);
        assert_eq!(report["result"]["checks"][0]["verdict"], verdict, "the threshold");
        assert_eq!(text.contains("--users 20"), defect.is_none(), "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn the_advice_names_a_throttle_that_keeps_the_buyers_apart() {
    let (_, _, report) = sale(None, "--users 4 --iterations 1 --throttle-requests 10").await;
    assert!(
        report["result"]["checks"][1]["observed"].as_str().unwrap().contains("leave out --throttle-requests")
    );
}

#[thorough::only]
#[tokio::test]
async fn a_flag_overrides_the_script_even_with_its_default_value() {
    let cases = [("", None, 21), (" --capacity 100", None, 300), ("", Some("20"), 140)];
    for_each_at_once(cases, async |(flag, events, seats)| {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let script = "events = 3\ncapacity = 7\nstages = [{ duration = '200ms', target = 1 }]";
        std::fs::write(out.path().join("s.toml"), script).unwrap();
        let words = format!("sale --script s.toml --report-file report.json --host {}{flag}", toy.base());
        run(command(&words, out.path()).envs(events.map(|count| ("LOADTEST_EVENTS", count)))).await;
        assert_eq!(report(out.path())["figures"]["tickets"]["seats"], seats);
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn the_shipped_script_and_the_first_example_find_a_broken_lock_and_pass_a_right_one() {
    let (_, help) = loadtest("sale --help", std::path::Path::new("/")).await;
    let example = help.split_once("Examples:\n  loadtest sale ").unwrap().1.lines().next().unwrap();
    let script = concat!("--script=", env!("CARGO_MANIFEST_DIR"), "/scripts/steady.toml");
    let cases = [example, script].map(|flags| [(flags, None), (flags, Some(Defect::SellsForever))]);
    for_each_at_once(cases.concat(), async |(flags, defect)| {
        let (toy, out) = (ToyShop::start(defect).await, tempfile::tempdir().unwrap());
        let mut command =
            command(&format!("sale --report-file report.json --host {}", toy.base()), out.path());
        // The path of the script may have spaces.
        run(if flags == script { command.arg(flags) } else { command.args(flags.split(' ')) }).await;
        let checks = &report(out.path())["result"]["checks"];
        let audit = checks.as_array().unwrap().last().unwrap();
        assert_eq!(audit["verdict"], if defect.is_some() { "fail" } else { "pass" }, "{flags}");
    })
    .await;
}
