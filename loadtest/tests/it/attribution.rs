//! A comparison credits a protection only with the damage that it prevented. These shops have a broken or
//! missing lock, or have fault injection disabled.
//!
//! The strategy `raft-unfenced` is the "lock alone". `raft` adds a write check, which can hide a broken lock.

use std::path::Path;

use serde_json::{Value, json};

use crate::separate_shop::{MultiProcessShop, widen_race};
use crate::toy::ToyShop;
use crate::{exit, for_each_concurrent, has_phrase, has_row, loadtest, read_report};

const SMALL_COMPARE: &str = "compare --capacity 5 --buyers 20 --rounds 1 --no-storm";

impl MultiProcessShop {
    async fn compare(&self, args: &str) -> (Option<i32>, String) {
        loadtest(&format!("{SMALL_COMPARE} {args} --target {}", self.box_office_url), self.folder.path())
            .await
    }
}

/// Returns the reported results of the side of an experiment that ran with `setting`.
fn read_side(dir: &Path, experiment: usize, setting: &str) -> Value {
    let sides = read_report(dir)["experiments"][experiment]["sides"].take();
    sides.as_array().unwrap().iter().find(|side| side["setting"] == setting).unwrap().clone()
}

/// Runs an experiment on a shop whose instances lock in different clusters, and checks that the lock of this
/// service fails. `damage` is the report field that counts the resulting anomalies.
async fn assert_lock_alone_fails(service: &str, experiment: &str, damage: &str) -> MultiProcessShop {
    let shop = MultiProcessShop::start(|_, index, clusters| {
        format!("--enable-faults --lock-urls {}", clusters[index])
    })
    .await;

    // A comparison's buyers set no breakpoints, so widen the race with a delay between the read and the
    // write. One overlap among the 20 buyers is enough.
    widen_race(&shop.box_office_url, service, "200ms").await;

    // After a machine stall, one instance may be unready for a moment. The other one then gets all buyers.
    let (status, output) = testkit::repeat_until("requests in both instances meet", async || {
        let result =
            shop.compare(&format!("--experiments {experiment} --strategies raft-unfenced,raft")).await;
        let lock_alone = &read_side(shop.folder.path(), 0, "raft-unfenced")["rounds"][0];
        let mut have_overlapped =
            lock_alone[damage] != 0 || lock_alone["refused_writes"][service].as_u64() > Some(0);
        if service == "inventory" {
            // Only inventory's write check works across clusters, because it also compares row versions.
            // Checkout and billing rely on fencing tokens, which must come from one cluster.
            let lock_and_check = &read_side(shop.folder.path(), 0, "raft")["rounds"][0];
            assert_eq!(lock_and_check["oversold"], 0);
            have_overlapped &= lock_and_check["refused_writes"][service].as_u64() > Some(0);
        }
        // The report lacks this count if an instance served its metrics late.
        let has_counters = lock_alone["refused_writes"][service].is_u64();
        (have_overlapped && has_counters).then_some(result)
    })
    .await;

    let lock_alone = read_side(shop.folder.path(), 0, "raft-unfenced");
    let count = lock_alone["rounds"][0][damage].as_i64().unwrap();
    assert_eq!(status, Some(exit::VIOLATION));
    assert_eq!(lock_alone["verdict"], json!("fail"));
    assert!(count > 0);
    assert_eq!(lock_alone["rounds"][0]["refused_writes"][service], 0, "the lock alone has no write check");
    assert!(has_phrase(&output, &format!(" {count} fail ")), "{output}");
    assert!(has_phrase(&output, ", with lock alone"), "{output}");
    shop
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lock_alone_fails_in_inventory_if_its_instances_lock_in_different_clusters() {
    let shop = assert_lock_alone_fails("inventory", "last-tickets", "oversold").await;
    let lock_and_check = &read_side(shop.folder.path(), 0, "raft")["rounds"][0];
    assert!(
        lock_and_check["refused_writes"]["inventory"].as_u64().unwrap() > 0,
        "the write check must reject the stale writes"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lock_alone_fails_in_checkout_if_its_instances_lock_in_different_clusters() {
    assert_lock_alone_fails("checkout", "double-click", "double_charged").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lock_alone_fails_in_billing_if_its_instances_lock_in_different_clusters() {
    assert_lock_alone_fails("billing", "delivered-twice", "double_charged").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_service_without_a_lock_cluster_is_not_counted_as_a_lock() {
    let shop = MultiProcessShop::start(|service, _, clusters| match service {
        "billing" => "--enable-faults".to_owned(),
        _ => format!("--enable-faults --lock-urls {}", clusters[0]),
    })
    .await;
    let (_, output) = shop.compare("--experiments delivered-twice,leader-fails").await;
    assert!(output.contains("raft: this shop has no lock cluster of three"), "{output}");
    assert!(has_row(&output, "skipped raft-unfenced"), "{output}");
    assert!(has_row(&output, "skipped raft"), "{output}");
    assert!(output.contains("did not use the charge strategy raft-unfenced"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_without_faults_skips_the_experiments_that_need_one() {
    let shop = MultiProcessShop::start(|_, _, clusters| format!("--lock-urls {}", clusters[0])).await;
    let (status, output) = shop.compare("--experiments delivered-twice,paused-holder,leader-fails").await;
    let details = output.split_once("The shop cannot run any of these experiments.").unwrap().0;
    assert_eq!(status, Some(exit::ERROR));
    assert_eq!(details.matches(": this shop does not allow faults").count(), 8);
    assert!(has_row(&output, "a lock holder is paused – skipped skipped –"), "{output}");
    assert!(!output.contains("did not respond"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn an_instance_that_has_stopped_is_named() {
    let mut shop = MultiProcessShop::start(|_, _, clusters| format!("--lock-urls {}", clusters[0])).await;
    // The last program is the box office, and the one before it an instance of checkout.
    drop(shop.processes.remove(shop.processes.len() - 2));
    let (_, output) = shop.compare("--strategies atomic").await;
    assert!(has_phrase(&output, "of the shop did not respond: "));
    assert!(has_phrase(&output, "checkout at http"));
}

#[tokio::test]
async fn a_shop_without_breakpoints_and_metrics_gives_no_result_for_them() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!(
        "{SMALL_COMPARE} --experiments last-tickets,paused-holder,leader-fails --strategies raft --target {}",
        toy.base()
    );
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(status, Some(exit::OK));
    assert!(output.contains("this shop cannot partition its leader"));
    assert_eq!(read_side(dir.path(), 1, "raft")["verdict"], "skipped");
    assert!(output.contains("this shop has no breakpoints"));
    assert!(has_row(&output, "raft Raft lock with a fencing token 0 pass"), "{output}");
    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    assert!(page.contains("(writes refused: unknown)"), "{page}");
}

#[tokio::test]
async fn a_comparison_without_contention_does_not_pass() {
    // (flags, scenario)
    let cases = [
        ("--buyers 1 --capacity 1", "1 buyer wants 1 seat"),
        ("--buyers 3 --capacity 1 --events 3", "3 buyers want 3 seats"),
        ("--buyers 9 --capacity 9", "9 buyers want 9 seats"),
    ];

    for_each_concurrent(cases, async |(buyers, scenario)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let args =
            format!("compare --strategies raft --rounds 1 --no-storm {buyers} --target {}", toy.base());
        let (status, output) = loadtest(&args, dir.path()).await;

        assert_eq!(status, Some(exit::UNKNOWN), "{buyers}");
        let line = format!("({scenario}): raft Raft lock with a fencing token untested");
        assert!(has_phrase(&output, &line), "{buyers}");
    })
    .await;
}
