//! A comparison credits a protection only with the damage that it prevented. These shops have a broken or
//! missing lock, or have fault injection disabled.

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{DEADLINE, Program};

use crate::toy::ToyShop;
use crate::{for_each_at_once, has_row, loadtest, report};

const SMALL: &str = "compare --capacity 5 --buyers 20 --rounds 1 --no-storm";

/// A shop that runs as separate processes, with two instances of each service.
struct MultiProcessShop {
    door: String,
    running: Vec<Program>,
    folder: TempDir,
}

impl MultiProcessShop {
    /// `flags` returns more flags for an instance of a service, from the URLs of two lock clusters with one
    /// node each.
    async fn start(flags: impl Fn(&str, usize, &[String]) -> String) -> Self {
        let mut shop =
            Self { door: String::new(), running: Vec::new(), folder: tempfile::tempdir().unwrap() };
        let (folder, mut clusters) = (shop.folder.path().display().to_string(), Vec::new());
        for ports in testkit::free_ports(4).chunks(2) {
            let member = format!("1=127.0.0.1:{},127.0.0.1:{}", ports[0], ports[1]);
            let words = format!("--id 1 --bootstrap --member {member} --data-dir {folder}/{}", ports[0]);
            clusters.push(shop.run("lock-node", &words).await);
        }
        let database = |service: &str| format!("--database-url sqlite://{folder}/{service}.db");
        let gateway = shop.serve(&format!("gateway {}", database("gateway"))).await;
        let mut urls = Vec::<String>::new();
        for service in ["inventory", "billing", "checkout"] {
            let calls = match service {
                "inventory" => String::new(),
                "billing" => format!("--gateway-urls {gateway}"),
                _ => format!("--inventory-urls {} --billing-urls {}", urls[0], urls[1]),
            };
            let words =
                |at| format!("{service} {} {calls} {}", database(service), flags(service, at, &clusters));
            let first = shop.serve(&words(0)).await;
            if words(0).contains(&clusters[0]) && words(1).contains(&clusters[1]) {
                shop.forget_lock_cluster(service).await;
            }
            urls.push([first, shop.serve(&words(1)).await].join(","));
        }
        let services =
            format!("--inventory-urls {} --billing-urls {} --checkout-urls {}", urls[0], urls[1], urls[2]);
        shop.door = shop
            .serve(&format!("boxoffice {services} --gateway-url {gateway} --lock-urls {}", clusters[0]))
            .await;
        testkit::wait_ready(DEADLINE, &shop.door).await;
        shop
    }

    /// A marker file stops instances from sharing a database while using different lock clusters. These tests
    /// need exactly that misconfiguration, so they delete the file.
    async fn forget_lock_cluster(&self, service: &str) {
        let file = self.folder.path().join(format!("{service}.db-lock-cluster"));
        let delete = async || std::fs::remove_file(&file).ok();
        testkit::eventually(DEADLINE, "the first instance to name its lock cluster", delete).await;
    }

    async fn serve(&mut self, words: &str) -> String {
        self.run("last-ticket", &format!("{words} --listen 127.0.0.1:{}", testkit::free_ports(1)[0])).await
    }

    async fn run(&mut self, program: &str, words: &str) -> String {
        let mut command = testkit::command(testkit::binary(program));
        command.args(words.split_whitespace()).env("RUST_LOG", "error");
        let mut program = Program::spawn(program, command).unwrap();
        let url = program.ready(DEADLINE).await;
        self.running.push(program);
        url
    }

    async fn compare(&self, words: &str) -> (Option<i32>, String) {
        loadtest(&format!("{SMALL} {words} --target {}", self.door), self.folder.path()).await
    }
}

fn side(out: &Path, experiment: usize, setting: &str) -> Value {
    let sides = report(out)["experiments"][experiment]["sides"].take();
    sides.as_array().unwrap().iter().find(|side| side["setting"] == setting).unwrap().clone()
}

/// Runs an experiment on a shop whose instances lock in different clusters, and checks that the lock of this
/// service fails.
async fn the_lock_alone_fails(service: &str, experiment: &str, damage: &str) -> MultiProcessShop {
    let shop =
        MultiProcessShop::start(|_, at, clusters| format!("--enable-faults --lock-urls {}", clusters[at]))
            .await;
    // Billing has no breakpoint, and a comparison's buyers set none. With this delay, each of the 20 buyers
    // almost certainly overlaps another request between its read and its write, and one overlap is enough.
    let point = format!("{}/v1/faults/{service}.critical-section", shop.door);
    let armed = testkit::http_client().put(point).json(&json!({ "effect": "delay=200ms" })).send().await;
    armed.unwrap().error_for_status().unwrap();
    // After a stall, one instance may be unready for a moment. The other one then gets all buyers.
    let (status, text) = testkit::repeat_until("requests in both instances meet", async || {
        let ended =
            shop.compare(&format!("--experiments {experiment} --strategies raft-unfenced,raft")).await;
        let alone = &side(shop.folder.path(), 0, "raft-unfenced")["rounds"][0];
        let mut have_met = alone[damage] != 0 || alone["refused_writes"][service].as_u64() > Some(0);
        if service == "inventory" {
            // Fencing in checkout and billing needs tokens from one cluster. Inventory's version check does
            // not.
            let checked = &side(shop.folder.path(), 0, "raft")["rounds"][0];
            assert_eq!(checked["oversold"], 0);
            have_met &= checked["refused_writes"][service].as_u64() > Some(0);
        }
        // The report lacks this count if an instance served its metrics late.
        let has_counters = alone["refused_writes"][service].is_u64();
        (have_met && has_counters).then_some(ended)
    })
    .await;

    let alone = side(shop.folder.path(), 0, "raft-unfenced");
    let count = alone["rounds"][0][damage].as_i64().unwrap();
    assert_eq!(status, Some(1));
    assert_eq!(alone["verdict"], json!("fail"));
    assert!(count > 0);
    assert_eq!(alone["rounds"][0]["refused_writes"][service], 0, "no check has helped the lock");
    assert!(text.lines().any(|line| line.contains(service) && line.contains(&format!(" {count} fail "))));
    shop
}

#[thorough::only]
#[tokio::test]
async fn the_lock_alone_fails_in_inventory_if_its_instances_lock_in_different_clusters() {
    let shop = the_lock_alone_fails("inventory", "last-tickets", "oversold").await;
    let checked = &side(shop.folder.path(), 0, "raft")["rounds"][0];
    assert!(checked["refused_writes"]["inventory"].as_u64().unwrap() > 0, "the check has done the work");
}

#[thorough::only]
#[tokio::test]
async fn the_lock_alone_fails_in_checkout_if_its_instances_lock_in_different_clusters() {
    the_lock_alone_fails("checkout", "double-click", "double_charged").await;
}

#[thorough::only]
#[tokio::test]
async fn the_lock_alone_fails_in_billing_if_its_instances_lock_in_different_clusters() {
    the_lock_alone_fails("billing", "delivered-twice", "double_charged").await;
}

#[thorough::only]
#[tokio::test]
async fn a_service_without_a_lock_cluster_is_not_counted_as_a_lock() {
    let shop = MultiProcessShop::start(|service, _, clusters| match service {
        "billing" => "--enable-faults".to_owned(),
        _ => format!("--enable-faults --lock-urls {}", clusters[0]),
    })
    .await;
    let (_, text) = shop.compare("--experiments delivered-twice,leader-fails").await;
    assert!(text.contains("raft: this shop has no lock cluster of three"), "{text}");
    assert!(has_row(&text, "skipped raft-unfenced"), "{text}");
    assert!(has_row(&text, "skipped raft"), "{text}");
    assert!(text.contains("did not use the charge strategy raft-unfenced"));
}

#[thorough::only]
#[tokio::test]
async fn a_shop_without_faults_skips_the_experiments_that_need_one() {
    let shop = MultiProcessShop::start(|_, _, clusters| format!("--lock-urls {}", clusters[0])).await;
    let (status, text) = shop.compare("--experiments delivered-twice,paused-holder,leader-fails").await;
    let details = text.split_once("The shop cannot run any of these experiments.").unwrap().0;
    assert_eq!(status, Some(3));
    assert_eq!(details.matches(": this shop does not allow faults").count(), 7);
    assert!(has_row(&text, "a lock holder is paused – skipped skipped –"), "{text}");
    assert!(!text.contains("did not respond"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn an_instance_that_has_stopped_is_named() {
    let mut shop = MultiProcessShop::start(|_, _, clusters| format!("--lock-urls {}", clusters[0])).await;
    // The last program is the front door, and the one before it an instance of checkout.
    drop(shop.running.remove(shop.running.len() - 2));
    let (_, text) = shop.compare("--strategies atomic").await;
    assert!(crate::says(&text, "of the shop did not respond: "));
    assert!(crate::says(&text, "checkout at http"));
}

#[tokio::test]
async fn a_shop_without_breakpoints_and_metrics_gives_no_result_for_them() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = format!(
        "{SMALL} --experiments last-tickets,paused-holder,leader-fails --strategies raft --target {}",
        toy.base()
    );
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(0));
    assert!(text.contains("too old to partition its leader"));
    assert_eq!(side(out.path(), 1, "raft")["verdict"], "skipped");
    assert!(text.contains("too old to pause a lock holder"));
    assert!(has_row(&text, "20 buyers want 5 seats inventory – – 0 unknown"), "{text}");
}

#[tokio::test]
async fn a_comparison_without_contention_does_not_pass() {
    let cases = [
        ("--buyers 1 --capacity 1", 2, "1 buyer wants 1 seat inventory – – unknown"),
        ("--buyers 3 --capacity 1 --events 3", 2, "3 buyers want 3 seats inventory – – unknown"),
        ("--buyers 9 --capacity 9", 0, "9 buyers want 9 seats inventory – – untested"),
    ];
    for_each_at_once(cases, async |(buyers, status, row)| {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let words =
            format!("compare --strategies raft --rounds 1 --no-storm {buyers} --target {}", toy.base());
        let (exit, text) = loadtest(&words, out.path()).await;
        assert_eq!(exit, Some(status), "{buyers}");
        assert!(has_row(&text, row), "{buyers}");
    })
    .await;
}
