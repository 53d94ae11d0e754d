//! Each experiment of `loadtest compare` shows its intended effect, and reports correct counts.
//!
//! An experiment has *sides* that differ in one setting. Only the unprotected side should show *damage*:
//! oversold seats or double charges. The summary table's columns are the damage with no protection, the lock
//! alone, lock and check, and the database alone. A column in which no side ran is omitted.

use crate::stalls::repeat_until_contested;
use crate::toy::{Defect, LINE_UP_TIMEOUT, ToyShop};
use crate::{command, exit, for_each_concurrent, has_row, loadtest, read_report, run};

/// These two experiments force their order of events, so two buyers are enough.
#[tokio::test]
async fn a_lost_reply_and_a_paused_holder_do_damage_only_without_their_protection() {
    let dir = tempfile::tempdir().unwrap();
    let mut command =
        command("compare --experiments lost-reply,paused-holder --buyers 2 --rounds 1", dir.path());
    // The comparison's shop must not inherit this variable, or the paused holder would keep its lock for
    // minutes.
    let (status, output) = repeat_until_contested(command.env("SESSION_TTL_MS", "300000")).await;
    assert_eq!(status, Some(exit::OK));

    let report = read_report(dir.path());
    // Each lost reply causes a second charge. On a busy machine, a call to the gateway can also time out, and
    // cause another.
    let charged_twice = report["experiments"][0]["sides"][0]["rounds"][0]["double_charged"].as_u64().unwrap();
    assert!(charged_twice >= 2, "{output}");
    for (index, damage, count) in [(0, "double_charged", charged_twice), (1, "oversold", 1)] {
        let [unprotected, protected] =
            [0, 1].map(|side| &report["experiments"][index]["sides"][side]["rounds"][0]);
        assert_eq!(unprotected["verdict"], "race reproduced");
        assert_eq!(unprotected[damage], count);
        assert_eq!(protected["verdict"], "pass");
        assert_eq!(protected[damage], 0);
    }
    assert!(has_row(&output, "a lock holder is paused 1 0"), "{output}");

    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    // As in the summary table, the paused holder comes before the lost reply.
    let (paused_holder, lost_reply) =
        page.split_once("What prevents a second charge after a lost reply?").unwrap();
    assert!(lost_reply.contains(&format!("{charged_twice} extra charges were made")));
    assert!(!lost_reply.contains("race reproduced"));
    assert!(paused_holder.contains("No. With the lock alone, 1 seat was oversold."));
}

/// Whether the shop was so overloaded that a buyer gave up.
fn has_unserved_buyers(report: &serde_json::Value) -> bool {
    let experiments = report["experiments"].as_array().unwrap();
    let mut sides = experiments.iter().flat_map(|experiment| experiment["sides"].as_array().unwrap());
    sides.any(|side| side["rounds"][0]["unserved"].as_u64() > Some(0))
}

/// No delay widens the double-charge races here: a comparison must reproduce them unaided.
#[tokio::test]
#[ignore = "slow"]
async fn each_experiment_does_damage_on_one_side_and_none_on_the_other() {
    let dir = tempfile::tempdir().unwrap();
    let args = "compare --experiments last-tickets,double-click,delivered-twice,lost-reply,paused-holder \
                 --capacity 5 --buyers 30 --rounds 1 --no-storm --widen-ms 5 --lock-pass-on-ms 0";
    let (status, output) = testkit::repeat_until("the shop serves each buyer", async || {
        let finished = command(args, dir.path()).output().await.unwrap();
        let status = finished.status.code();
        let output = String::from_utf8(finished.stdout).unwrap();
        eprintln!("{output}");
        let is_conclusive = status == Some(exit::VIOLATION) || !has_unserved_buyers(&read_report(dir.path()));
        is_conclusive.then_some((status, output))
    })
    .await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(output.lines().count() <= 110, "{output}");
    assert!(!output.contains("launched"), "{output}");

    let report = read_report(dir.path());
    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    assert_only_unprotected_sides_have_damage(&report, &page, &output);
    assert_summary_table(&report, &output);
}

/// Checks `last-tickets`, `double-click`, `delivered-twice` and `lost-reply`, in this order.
fn assert_only_unprotected_sides_have_damage(report: &serde_json::Value, page: &str, output: &str) {
    // (the setting in which the sides differ, the report field that counts the damage)
    let expected = [
        ("inventory's strategy", "oversold"),
        ("checkout's lock", "double_charged"),
        ("billing's lock", "double_charged"),
        ("the payment key", "double_charged"),
    ];

    for (index, (differs, damage)) in expected.into_iter().enumerate() {
        let experiment = &report["experiments"][index];
        assert_eq!(experiment["differs"], differs);

        let sentence = format!("What differs: {differs}.");
        assert!(output.contains(&sentence));
        assert!(page.replace("&#39;", "'").contains(&sentence));

        let round = |setting: &str| {
            let mut sides = experiment["sides"].as_array().unwrap().iter();
            &sides.find(|side| side["setting"] == setting).unwrap()["rounds"][0]
        };
        let compares_locks = differs != "the payment key";
        let settings = if compares_locks { ["none", "raft"] } else { ["fresh", "stable"] };
        let [unprotected, protected] = settings.map(round);
        if compares_locks {
            let lock_alone = round("raft-unfenced");
            assert_eq!(lock_alone[damage], 0, "{differs}");
            assert_eq!(lock_alone["verdict"], "pass", "{differs}");

            let database_alone = round(if damage == "oversold" { "atomic" } else { "unique" });
            assert_eq!(database_alone[damage], 0, "{differs}");
            assert_eq!(database_alone["verdict"], "pass", "{differs}");
        }
        assert!(unprotected[damage].as_i64().unwrap() > 0, "{differs}");
        assert_eq!(unprotected["verdict"], "race reproduced", "{differs}");
        assert_eq!(protected[damage], 0, "{differs}");
        assert_eq!(protected["verdict"], "pass", "{differs}");
        assert!(protected["goose_requests"].as_u64().unwrap() >= 30);
        for service in ["inventory", "checkout", "billing"] {
            assert!(protected["grants_per_sale"][service].as_f64().unwrap() >= 1.0, "{differs}, {service}");
            assert_eq!(protected["refused_writes"][service], 0, "the lock must prevent stale writes");
        }
    }
}

/// Checks the last screen of the run above, which summarizes the experiments in a table.
fn assert_summary_table(report: &serde_json::Value, output: &str) {
    const SCREEN_LINES: usize = 23;
    let last_screen =
        output.lines().skip(output.lines().count() - SCREEN_LINES).collect::<Vec<_>>().join("\n");
    assert!(
        last_screen.lines().last().unwrap().starts_with("Result: PASS, exit status 0. "),
        "the result must come last, even in a pipe: {last_screen}"
    );

    // Each of the 30 lost replies causes a second charge, and a gateway timeout can add more.
    let charged_twice = report["experiments"][3]["sides"][0]["rounds"][0]["double_charged"].as_u64().unwrap();
    assert!(charged_twice >= 30, "{output}");
    let with_unique = &report["experiments"][3]["sides"][2]["rounds"][0];
    assert_eq!(with_unique["charge_strategy"], "unique");
    assert!(with_unique["double_charged"].as_u64() >= Some(30), "{output}");
    for row in [
        "protection alone check alone",
        "a lock holder is paused – 1 0 –",
        &format!("30 replies lost, fresh keys – – {charged_twice} {}", with_unique["double_charged"]),
        "30 replies lost, stable keys – – 0 0",
        "optimistic Optimistic locking: version check and retry 0 pass",
        "The lock alone cannot stop a paused holder. The check can: it refused 1 write.",
    ] {
        assert!(has_row(&last_screen, row), "{row}: {output}");
    }

    // From the right, the cells are: database alone, lock and check, lock alone, no protection.
    for row in ["30 buyers want 5 seats", "30 buyers click twice", "30 payments sent twice, fresh keys"] {
        let cells: Vec<_> =
            last_screen.lines().find(|line| line.contains(row)).unwrap().split_whitespace().rev().collect();
        assert_eq!(cells[..3], ["0"; 3], "{row}: {output}");
        assert!(cells[3].parse::<u32>().unwrap() > 0, "{row}: {output}");
    }
}

#[tokio::test]
async fn a_buyer_retries_after_a_503_and_goose_counts_each_request() {
    let toy = ToyShop::start(Some(Defect::IsBusyAtFirst)).await;
    let dir = tempfile::tempdir().unwrap();
    let args = "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --target";
    let (status, _) = loadtest(&format!("{args} {}", toy.base()), dir.path()).await;
    assert_eq!(status, Some(exit::OK));

    let round = &read_report(dir.path())["experiments"][0]["sides"][0]["rounds"][0];

    // Each buyer gets one 503, and then a ticket or "sold out".
    for (field, count) in [
        ("buyers", 20),
        ("sold", 5),
        ("sold_out", 15),
        ("unavailable", 20),
        ("unserved", 0),
        ("goose_requests", 40),
    ] {
        assert_eq!(round[field], count, "{field}");
    }
}

#[tokio::test]
async fn the_chart_of_latencies_shows_buyers_who_were_never_served() {
    let toy = ToyShop::start(Some(Defect::IsBusyAtFirst)).await;
    let dir = tempfile::tempdir().unwrap();
    let args = "compare --strategies raft,atomic --buyers 3 --rounds 1 --no-storm --retry-ms 0 --target";
    loadtest(&format!("{args} {}", toy.base()), dir.path()).await;
    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();

    assert!(page.contains("never, never, never; 3 of 3 buyers not served"), "{page}");
    assert!(page.contains(r#"<span class="bar"><i class="never">"#), "{page}");
}

#[tokio::test]
async fn a_503_is_an_error_for_the_thresholds_of_the_script_and_of_the_flag() {
    let toy = ToyShop::start(Some(Defect::IsBusyAtFirst)).await;
    let dir = tempfile::tempdir().unwrap();
    let script = "charge_strategy = 'unique'\nstages = [{ duration = '1s', target = 3 }]\n\
                  thresholds = ['error-rate < 1']";
    std::fs::write(dir.path().join("script.toml"), script).unwrap();
    let args = format!("sale --script script.toml --threshold error-rate<2 --host {}", toy.base());
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(
        status,
        Some(exit::UNKNOWN),
        "a sale that has served no buyer is unknown, which outweighs a threshold"
    );
    assert!(output.contains("no buyer got a ticket or a final rejection"), "{output}");
    assert!(output.contains("missed: error-rate < 1, it was 100"));
    assert!(output.contains("missed: error-rate<2, it was 100"));
    assert!(output.contains("charge strategy unique"));
}

#[tokio::test]
async fn goose_opens_a_controller_only_if_it_is_asked_to() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let telnet_flag = format!(" --telnet-port {}", testkit::free_ports(1)[0]);
    for_each_concurrent([("", false), (&*telnet_flag, true)], async |(flag, is_open)| {
        let args = format!("sale --users 1 --iterations 1 --threshold sold==1 --host {}{flag}", toy.base());
        let (status, output) =
            run(command(&args, dir.path()).env("RUST_LOG", "goose::controller=info")).await;
        assert_eq!(status, Some(exit::OK));
        assert_eq!(output.to_lowercase().contains("telnet"), is_open);
    })
    .await;
}

#[tokio::test]
async fn the_buyers_of_a_comparison_connect_before_the_burst() {
    let dir = tempfile::tempdir().unwrap();
    let args = "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm";
    let early_connections = testkit::repeat_until("the buyers connect before their timeout", async || {
        let toy = ToyShop::start(None).await;
        let started_at = std::time::Instant::now();
        let (status, _) = loadtest(&format!("{args} --target {}", toy.base()), dir.path()).await;
        assert_eq!(status, Some(exit::OK));

        let may_have_given_up = toy.early_connections() < 20 && started_at.elapsed() >= LINE_UP_TIMEOUT;
        (!may_have_given_up).then_some(toy.early_connections())
    })
    .await;
    assert_eq!(early_connections, 20);
}

#[tokio::test]
async fn throughput_sends_no_key_twice() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = "throughput --clients 1 --rounds 1 --seconds 200ms --strategies raft --measure latency,sales";
    let (status, output) = loadtest(&format!("{args} --target {}", toy.base()), dir.path()).await;

    assert_eq!(status, Some(exit::OK));
    assert_eq!(toy.replays(), 0);
    assert!(output.contains("sales per second"));
    assert!(!output.contains("not counted"));
}
