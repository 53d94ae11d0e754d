//! A comparison credits a protection only with the damage that it prevented. These shops have a broken or
//! missing lock, or have fault injection disabled.
//!
//! The strategy `raft-unfenced` is the "lock alone". `raft` adds a write check, which can hide a broken lock.

use std::collections::HashMap;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{DEADLINE, Program};

use crate::toy::ToyShop;
use crate::{exit, for_each_concurrent, has_phrase, has_row, loadtest, read_report};

const SMALL_COMPARE: &str = "compare --capacity 5 --buyers 20 --rounds 1 --no-storm";

/// A shop that runs as separate processes, with two instances each of inventory, billing and checkout.
struct MultiProcessShop {
    /// The URL of the edge service, where requests enter.
    front_door_url: String,
    /// The processes, in the order in which they were started.
    processes: Vec<Program>,
    folder: TempDir,
}

impl MultiProcessShop {
    /// Starts the shop and two lock clusters with one member each. `flags` returns an instance's extra flags,
    /// given its service, its index (0 or 1) and the URLs of both clusters.
    async fn start(flags: impl Fn(&str, usize, &[String]) -> String) -> Self {
        let mut shop = Self {
            front_door_url: String::new(),
            processes: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
        };
        let folder = shop.folder.path().display().to_string();
        let mut clusters = Vec::new();
        for ports in testkit::free_ports(4).chunks(2) {
            let member = format!("1=127.0.0.1:{},127.0.0.1:{}", ports[0], ports[1]);
            let args = format!("--id 1 --bootstrap --member {member} --data-dir {folder}/{}", ports[0]);
            clusters.push(shop.run("lock-node", &args).await);
        }

        let database = |service: &str| format!("--database-url sqlite://{folder}/{service}.db");
        let gateway = shop.serve(&format!("gateway {}", database("gateway"))).await;

        // Each service's comma-separated instance URLs, by its name.
        let mut urls = HashMap::<&str, String>::new();
        for service in ["inventory", "billing", "checkout"] {
            let upstream_flags = match service {
                "inventory" => String::new(),
                "billing" => format!("--gateway-urls {gateway}"),
                _ => format!("--inventory-urls {} --billing-urls {}", urls["inventory"], urls["billing"]),
            };
            let args = |index| {
                format!(
                    "{service} {} {upstream_flags} {}",
                    database(service),
                    flags(service, index, &clusters)
                )
            };
            let first = shop.serve(&args(0)).await;
            let use_different_clusters = args(0).contains(&clusters[0]) && args(1).contains(&clusters[1]);
            if use_different_clusters {
                shop.forget_lock_cluster(service).await;
            }
            urls.insert(service, [first, shop.serve(&args(1)).await].join(","));
        }

        let services = format!(
            "--inventory-urls {} --billing-urls {} --checkout-urls {}",
            urls["inventory"], urls["billing"], urls["checkout"]
        );
        shop.front_door_url = shop
            .serve(&format!("boxoffice {services} --gateway-url {gateway} --lock-urls {}", clusters[0]))
            .await;
        testkit::wait_ready(DEADLINE, &shop.front_door_url).await;
        shop
    }

    /// A marker file stops instances from sharing a database while using different lock clusters. These tests
    /// need exactly that misconfiguration, so they delete the file.
    async fn forget_lock_cluster(&self, service: &str) {
        let file = self.folder.path().join(format!("{service}.db-lock-cluster"));
        let delete = async || std::fs::remove_file(&file).ok();
        testkit::eventually(DEADLINE, "the first instance to name its lock cluster", delete).await;
    }

    /// Starts a service on a free port, and returns its URL.
    async fn serve(&mut self, args: &str) -> String {
        self.run("last-ticket", &format!("{args} --listen 127.0.0.1:{}", testkit::free_ports(1)[0])).await
    }

    /// Starts a program, and returns its URL once it is ready.
    async fn run(&mut self, program: &str, args: &str) -> String {
        let mut command = testkit::command(testkit::binary(program));
        command.args(args.split_whitespace()).env("RUST_LOG", "error");
        let mut program = Program::spawn(program, command).unwrap();
        let url = program.ready(DEADLINE).await;
        self.processes.push(program);
        url
    }

    async fn compare(&self, args: &str) -> (Option<i32>, String) {
        loadtest(&format!("{SMALL_COMPARE} {args} --target {}", self.front_door_url), self.folder.path())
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
    let point = format!("{}/v1/faults/{service}.critical-section", shop.front_door_url);
    let response = testkit::http_client().put(point).json(&json!({ "effect": "delay=200ms" })).send().await;
    response.unwrap().error_for_status().unwrap();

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

#[thorough::only]
#[tokio::test]
async fn the_lock_alone_fails_in_inventory_if_its_instances_lock_in_different_clusters() {
    let shop = assert_lock_alone_fails("inventory", "last-tickets", "oversold").await;
    let lock_and_check = &read_side(shop.folder.path(), 0, "raft")["rounds"][0];
    assert!(
        lock_and_check["refused_writes"]["inventory"].as_u64().unwrap() > 0,
        "the write check must reject the stale writes"
    );
}

#[thorough::only]
#[tokio::test]
async fn the_lock_alone_fails_in_checkout_if_its_instances_lock_in_different_clusters() {
    assert_lock_alone_fails("checkout", "double-click", "double_charged").await;
}

#[thorough::only]
#[tokio::test]
async fn the_lock_alone_fails_in_billing_if_its_instances_lock_in_different_clusters() {
    assert_lock_alone_fails("billing", "delivered-twice", "double_charged").await;
}

#[thorough::only]
#[tokio::test]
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

#[thorough::only]
#[tokio::test]
async fn a_shop_without_faults_skips_the_experiments_that_need_one() {
    let shop = MultiProcessShop::start(|_, _, clusters| format!("--lock-urls {}", clusters[0])).await;
    let (status, output) = shop.compare("--experiments delivered-twice,paused-holder,leader-fails").await;
    let details = output.split_once("The shop cannot run any of these experiments.").unwrap().0;
    assert_eq!(status, Some(exit::ERROR));
    assert_eq!(details.matches(": this shop does not allow faults").count(), 8);
    assert!(has_row(&output, "a lock holder is paused – skipped skipped –"), "{output}");
    assert!(!output.contains("did not respond"), "{output}");
}

#[thorough::only]
#[tokio::test]
async fn an_instance_that_has_stopped_is_named() {
    let mut shop = MultiProcessShop::start(|_, _, clusters| format!("--lock-urls {}", clusters[0])).await;
    // The last program is the front door, and the one before it an instance of checkout.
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
    // (flags, exit status, scenario, verdict)
    let cases = [
        ("--buyers 1 --capacity 1", exit::UNKNOWN, "1 buyer wants 1 seat", "unknown"),
        ("--buyers 3 --capacity 1 --events 3", exit::UNKNOWN, "3 buyers want 3 seats", "unknown"),
        ("--buyers 9 --capacity 9", exit::OK, "9 buyers want 9 seats", "untested"),
    ];

    for_each_concurrent(cases, async |(buyers, expected_status, scenario, verdict)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let args =
            format!("compare --strategies raft --rounds 1 --no-storm {buyers} --target {}", toy.base());
        let (status, output) = loadtest(&args, dir.path()).await;

        assert_eq!(status, Some(expected_status), "{buyers}");
        let line = format!("({scenario}): raft Raft lock with a fencing token {verdict}");
        assert!(has_phrase(&output, &line), "{buyers}");
    })
    .await;
}
