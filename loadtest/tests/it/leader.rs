//! The leader failover experiment, and a comparison's terminal output.

use std::process::Stdio;

use buyers::Shop;
use loadtest::target::Target;
use serde_json::{Value, json};
use testkit::{DEADLINE, end_of, eventually};

use crate::toy::{Defect, ToyShop};
use crate::{command, has_row, loadtest, report, says};

async fn start() -> (Target, String) {
    let target = crate::real_shop().await;
    let words = format!("compare --experiments leader-fails --target {}", target.shop.base());
    (target, words)
}

/// Waits until a member is partitioned, or until none is if `is_wanted` is false.
async fn wait_for_cut(shop: &Shop, is_wanted: bool) {
    eventually(DEADLINE, &format!("a member is cut off: {is_wanted}"), async || {
        let faults: Value =
            shop.http().get(format!("{}/v1/faults", shop.base())).send().await.ok()?.json().await.ok()?;
        let is_cut = |it: &Value| it["point"].as_str().unwrap().starts_with("raft.peer/") && it["armed"] != 0;
        (faults["unreachable"] == json!([]) && faults["points"].as_array()?.iter().any(is_cut) == is_wanted)
            .then_some(())
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_sale_and_a_held_lock_survive_an_election_and_the_old_leader_is_reconnected() {
    let ((target, words), out) = (start().await, tempfile::tempdir().unwrap());
    // The buyers of this experiment wait on purpose, so the threshold does not apply to them.
    let text = testkit::repeat_until("the holder's session outlasts the election", async || {
        let (status, text) = loadtest(&format!("{words} --max-p99-ms 1"), out.path()).await;
        assert_eq!(status, Some(0));
        has_row(&text, "pass raft-unfenced").then_some(text)
    })
    .await;
    assert!(has_row(&text, "the lock's leader fails inventory – 0 0"), "{text}");
    assert!(has_row(&text, "longest pause:"), "{text}");
    assert!(says(&text, "a held lock kept its holder and token"), "{text}");
    let experiment = &report(out.path())["experiments"][0];
    let (seen, round) = (&experiment["failover"], &experiment["sides"][0]["rounds"][0]);
    assert!(seen["elected"]["term"].as_u64().unwrap() > seen["cut"]["term"].as_u64().unwrap());
    assert!(seen["seats_left"].as_i64() >= Some(20));
    assert!(round["goose_requests"].as_u64() >= Some(120));
    let held = &experiment["sides"][1]["rounds"][0];
    assert_eq!(held["charge_strategy"], "unique");
    assert_eq!(held["sold"], 1);
    for instance in ["inventory-1", "inventory-2"] {
        assert!(held["reason"].as_str().unwrap().contains(instance), "{held}");
    }
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    for words in
        ["Yes, after a pause of", "leader partitioned", "new leader elected", "seconds since the first"]
    {
        assert!(page.contains(words), "{words}");
    }
    assert!(page.contains("reported the same holder and token"));
    wait_for_cut(&target.shop, false).await;
}

#[thorough::only]
#[tokio::test]
async fn a_session_that_ends_during_the_election_leaves_the_held_lock_untested() {
    let mut command = testkit::command(testkit::binary("last-ticket"));
    command.args(["--session-ttl-ms", "1000"]);
    let target = Target::start_with(&service_kit::args::defaults(), command).await.unwrap();
    let out = tempfile::tempdir().unwrap();
    let words = format!("compare --experiments leader-fails --target {}", target.shop.base());
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(0));
    assert!(says(&text, "untested (the lock's leader fails, with lock alone)"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_comparison_that_is_killed_leaves_no_member_cut_off() {
    let ((target, words), out) = (start().await, tempfile::tempdir().unwrap());
    // Start another comparison if this test was too slow to observe the partition.
    loop {
        let mut run =
            command(&words, out.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        tokio::select! {
            () = wait_for_cut(&target.shop, true) => {
                end_of(run, Some("KILL")).await;
                break;
            }
            status = run.wait() => assert!(status.unwrap().success()),
        }
    }
    wait_for_cut(&target.shop, false).await;
}

#[tokio::test]
async fn a_terminal_gets_one_screen_with_the_reason_of_a_failure() {
    const TERMINAL: &str = "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) >> 8)";
    let Some(python) = testkit::Tool::PYTHON.since([3, 10]).find() else { return };
    let shown = async |flag: &str| {
        let (toy, out) = (ToyShop::start(Some(Defect::SellsForever)).await, tempfile::tempdir().unwrap());
        let words = format!(
            "compare --quick --strategies raft --capacity 5 --buyers 20 {flag} --target {}",
            toy.base()
        );
        let mut command = testkit::command(&python);
        command.args(["-c", TERMINAL, env!("CARGO_BIN_EXE_loadtest")]).args(words.split_whitespace());
        command.env("LOADTEST_DETAILS", "false");
        crate::run(command.current_dir(out.path()).stdin(Stdio::null()).env("TERM", "xterm")).await
    };
    let ((status, brief), (_, details)) = tokio::join!(shown(""), shown("--details"));
    assert_eq!(status, Some(1));
    assert!(brief.contains("violated an invariant in \"20 buyers want 5 seats\""));
    assert!(brief.contains("fail (20 buyers want 5 seats): I"));
    assert!(brief[brief.find("The shop violated").unwrap()..].lines().count() <= 23);
    assert!(!brief.contains("Build profiles"));
    assert!(has_row(&brief, "20 buyers want 5 seats"));
    assert!(brief.contains("report.html"));
    assert!(!brief.contains("verdict"));
    assert!(has_row(&details, "fail raft 20 15"));
}
