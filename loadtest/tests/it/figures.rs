//! The experiments show their effect, and each figure means what it says.

use crate::toy::{Defect, ToyShop};
use crate::{loadtest, report};

#[tokio::test]
async fn each_experiment_does_damage_on_one_side_and_none_on_the_other() {
    let out = tempfile::tempdir().unwrap();
    let words = "compare --experiments all --strategies none,raft --capacity 5 --buyers 30 --rounds 1 \
                 --no-storm --widen-ms 5 --lock-pass-on-ms 0";
    let (status, text) = loadtest(words, out.path()).await;
    assert_eq!(status, Some(0));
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
        let [open, guarded] = [0, 1].map(|side| &experiment["sides"][side]["rounds"][0]);
        assert!(open[damage].as_i64().unwrap() > 0, "{differs}");
        assert_eq!(open["verdict"], "race reproduced", "{differs}");
        assert_eq!(guarded[damage], 0, "{differs}");
        assert_eq!(guarded["verdict"], "pass", "{differs}");
        assert!(guarded["goose_requests"].as_u64().unwrap() >= 30);
        for service in ["inventory", "checkout", "billing"] {
            assert!(guarded["grants_per_sale"][service].as_f64().unwrap() >= 1.0, "{differs}, {service}");
        }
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
async fn a_503_is_an_error_for_the_thresholds_of_the_script_and_of_the_flag() {
    let (toy, out) = (ToyShop::start(Some(Defect::IsBusyAtFirst)).await, tempfile::tempdir().unwrap());
    let script = "charge_strategy = 'unique'\nstages = [{ duration = '1s', target = 3 }]\n\
                  thresholds = ['error-rate < 1']";
    std::fs::write(out.path().join("script.toml"), script).unwrap();
    let words = format!("sale --script script.toml --threshold error-rate<2 --host {}", toy.base());
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(4));
    assert!(
        text.contains("missed: error-rate < 1, it was 100")
            && text.contains("missed: error-rate<2, it was 100")
    );
    assert!(text.contains("charge strategy unique"));
}

#[tokio::test]
async fn goose_opens_a_controller_only_if_it_is_asked_to() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let asked = format!(" --telnet-port {}", testkit::free_ports(1)[0]);
    for (flag, is_open) in [("", false), (&*asked, true)] {
        let words = format!("sale --users 1 --iterations 1 --host {}{flag}", toy.base());
        let (status, text) =
            crate::run(crate::command(&words, out.path()).env("RUST_LOG", "goose::controller=info")).await;
        assert_eq!((status, text.to_lowercase().contains("telnet")), (Some(0), is_open));
    }
}

#[tokio::test]
async fn throughput_sends_no_key_twice() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = "throughput --clients 1 --rounds 1 --seconds 200ms --strategies raft --measure latency,sales";
    let (status, text) = loadtest(&format!("{words} --target {}", toy.base()), out.path()).await;
    assert_eq!((status, toy.replays()), (Some(0), 0));
    assert!(text.contains("sales per second") && !text.contains("not counted"));
}
