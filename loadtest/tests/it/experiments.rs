//! Each experiment shows its intended effect, and reports correct counts.

use crate::stalls::{INVARIANT_VIOLATED, repeat_until_contested};
use crate::toy::{Defect, LINE_UP_TIMEOUT, ToyShop};
use crate::{command, for_each_at_once, has_row, loadtest, report};

/// These two experiments force their order of events, so two buyers are enough.
#[tokio::test]
async fn a_lost_reply_and_a_paused_holder_do_damage_only_without_their_protection() {
    let out = tempfile::tempdir().unwrap();
    let mut command =
        command("compare --experiments lost-reply,paused-holder --buyers 2 --rounds 1", out.path());
    // The comparison's shop must not inherit this variable, or the paused holder would keep its lock for
    // minutes.
    let (status, text) = repeat_until_contested(command.env("SESSION_TTL_MS", "300000")).await;
    assert_eq!(status, Some(0));
    let report = report(out.path());
    // Each lost reply causes a second charge. On a busy machine, a call to the gateway can also time out, and
    // cause another.
    let charged_twice = report["experiments"][0]["sides"][0]["rounds"][0]["double_charged"].as_u64().unwrap();
    assert!(charged_twice >= 2, "{text}");
    for (at, damage, count) in [(0, "double_charged", charged_twice), (1, "oversold", 1)] {
        let [open, guarded] = [0, 1].map(|side| &report["experiments"][at]["sides"][side]["rounds"][0]);
        assert_eq!(open["verdict"], "race reproduced");
        assert_eq!(open[damage], count);
        assert_eq!(guarded["verdict"], "pass");
        assert_eq!(guarded[damage], 0);
    }
    assert!(has_row(&text, "a lock holder is paused inventory – 1 0"), "{text}");
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    // The sections have the order of the table.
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
#[thorough::only]
#[tokio::test]
async fn each_experiment_does_damage_on_one_side_and_none_on_the_other() {
    let out = tempfile::tempdir().unwrap();
    let words = "compare --experiments last-tickets,double-click,delivered-twice,lost-reply,paused-holder \
                 --capacity 5 --buyers 30 --rounds 1 --no-storm --widen-ms 5 --lock-pass-on-ms 0";
    let (status, text) = testkit::repeat_until("the shop serves each buyer", async || {
        let output = command(words, out.path()).output().await.unwrap();
        let status = output.status.code();
        let text = String::from_utf8(output.stdout).unwrap();
        eprintln!("{text}");
        (status == INVARIANT_VIOLATED || !has_unserved_buyers(&report(out.path()))).then_some((status, text))
    })
    .await;
    assert_eq!(status, Some(0), "{text}");
    assert!(text.lines().count() <= 110, "{text}");
    assert!(!text.contains("launched"), "{text}");
    let (report, page) =
        (report(out.path()), std::fs::read_to_string(out.path().join("report.html")).unwrap());
    let expected = [
        ("inventory's strategy", "oversold"),
        ("checkout's lock", "double_charged"),
        ("billing's lock", "double_charged"),
        ("the payment key", "double_charged"),
    ];
    for (at, (differs, damage)) in expected.into_iter().enumerate() {
        let experiment = &report["experiments"][at];
        assert_eq!(experiment["differs"], differs);
        assert!(
            [&text, &page.replace("&#39;", "'")]
                .iter()
                .all(|shown| shown.contains(&format!("What differs: {differs}.")))
        );
        let round = |setting: &str| {
            let mut sides = experiment["sides"].as_array().unwrap().iter();
            &sides.find(|side| side["setting"] == setting).unwrap()["rounds"][0]
        };
        let [open, guarded] = if at < 3 { ["none", "raft"] } else { ["fresh", "stable"] }.map(round);
        if at < 3 {
            let alone = round("raft-unfenced");
            assert_eq!(alone[damage], 0, "{differs}");
            assert_eq!(alone["verdict"], "pass", "{differs}");
        }
        assert!(open[damage].as_i64().unwrap() > 0, "{differs}");
        assert_eq!(open["verdict"], "race reproduced", "{differs}");
        assert_eq!(guarded[damage], 0, "{differs}");
        assert_eq!(guarded["verdict"], "pass", "{differs}");
        assert!(guarded["goose_requests"].as_u64().unwrap() >= 30);
        for service in ["inventory", "checkout", "billing"] {
            assert!(guarded["grants_per_sale"][service].as_f64().unwrap() >= 1.0, "{differs}, {service}");
            assert_eq!(guarded["refused_writes"][service], 0, "the lock has done all the work");
        }
    }
    let end = text.lines().skip(text.lines().count() - 23).collect::<Vec<_>>().join("\n");
    assert!(
        end.lines().last().unwrap().starts_with("Result: PASS, exit status 0. "),
        "also in a pipe: {end}"
    );
    // As above, a timeout can add charges.
    let charged_twice = report["experiments"][3]["sides"][0]["rounds"][0]["double_charged"].as_u64().unwrap();
    assert!(charged_twice >= 30, "{text}");
    for row in [
        "experiment service lock alone check refused",
        "a lock holder is paused inventory – 1 0 1",
        &format!("30 replies lost, fresh keys billing – – {charged_twice} 0"),
        "30 replies lost, stable keys billing – – 0 0",
    ] {
        assert!(has_row(&end, row), "{row}: {text}");
    }
    for row in ["30 buyers want 5 seats", "30 buyers click twice", "30 payments sent twice, fresh keys"] {
        let cells: Vec<_> =
            end.lines().find(|line| line.contains(row)).unwrap().split_whitespace().rev().collect();
        assert_eq!(cells[..3], ["0"; 3], "{row}: {text}");
        assert!(cells[3].parse::<u32>().unwrap() > 0, "{row}: {text}");
    }
}

#[tokio::test]
async fn a_buyer_retries_after_a_503_and_goose_counts_each_request() {
    let (toy, out) = (ToyShop::start(Some(Defect::IsBusyAtFirst)).await, tempfile::tempdir().unwrap());
    let words = "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --target";
    assert_eq!(loadtest(&format!("{words} {}", toy.base()), out.path()).await.0, Some(0));
    let round = &report(out.path())["strategies"][0]["rounds"][0];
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
    let (toy, out) = (ToyShop::start(Some(Defect::IsBusyAtFirst)).await, tempfile::tempdir().unwrap());
    let words = "compare --strategies raft,atomic --buyers 3 --rounds 1 --no-storm --retry-ms 0 --target";
    loadtest(&format!("{words} {}", toy.base()), out.path()).await;
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(page.contains("never, never, never; 3 of 3 buyers not served"), "{page}");
    assert!(page.contains(r#"<span class="bar"><i class="never">"#), "{page}");
}

#[tokio::test]
async fn a_503_is_an_error_for_the_thresholds_of_the_script_and_of_the_flag() {
    let (toy, out) = (ToyShop::start(Some(Defect::IsBusyAtFirst)).await, tempfile::tempdir().unwrap());
    let script = "charge_strategy = 'unique'\nstages = [{ duration = '1s', target = 3 }]\n\
                  thresholds = ['error-rate < 1']";
    std::fs::write(out.path().join("script.toml"), script).unwrap();
    let words = format!("sale --script script.toml --threshold error-rate<2 --host {}", toy.base());
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(2), "a sale that has served no buyer is unknown, which outweighs a threshold");
    assert!(text.contains("no buyer got a ticket or a final rejection"), "{text}");
    assert!(text.contains("missed: error-rate < 1, it was 100"));
    assert!(text.contains("missed: error-rate<2, it was 100"));
    assert!(text.contains("charge strategy unique"));
}

#[tokio::test]
async fn goose_opens_a_controller_only_if_it_is_asked_to() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let asked = format!(" --telnet-port {}", testkit::free_ports(1)[0]);
    for_each_at_once([("", false), (&*asked, true)], async |(flag, is_open)| {
        let words = format!("sale --users 1 --iterations 1 --host {}{flag}", toy.base());
        let (status, text) =
            crate::run(crate::command(&words, out.path()).env("RUST_LOG", "goose::controller=info")).await;
        assert_eq!(status, Some(0));
        assert_eq!(text.to_lowercase().contains("telnet"), is_open);
    })
    .await;
}

#[tokio::test]
async fn the_buyers_of_a_comparison_connect_before_the_burst() {
    let out = tempfile::tempdir().unwrap();
    let words = "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm";
    let lined_up = testkit::repeat_until("the buyers connect before their timeout", async || {
        let toy = ToyShop::start(None).await;
        let began = std::time::Instant::now();
        let (status, _) = loadtest(&format!("{words} --target {}", toy.base()), out.path()).await;
        assert_eq!(status, Some(0));
        let may_have_given_up = toy.lined_up() < 20 && began.elapsed() >= LINE_UP_TIMEOUT;
        (!may_have_given_up).then_some(toy.lined_up())
    })
    .await;
    assert_eq!(lined_up, 20);
}

#[tokio::test]
async fn throughput_sends_no_key_twice() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = "throughput --clients 1 --rounds 1 --seconds 200ms --strategies raft --measure latency,sales";
    let (status, text) = loadtest(&format!("{words} --target {}", toy.base()), out.path()).await;
    assert_eq!(status, Some(0));
    assert_eq!(toy.replays(), 0);
    assert!(text.contains("sales per second"));
    assert!(!text.contains("not counted"));
}
