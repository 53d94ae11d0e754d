//! A shop whose instances are separate processes, so that a test can misconfigure or freeze one.

use std::collections::HashMap;

use serde_json::json;
use tempfile::TempDir;
use testkit::{DEADLINE, Program};

/// A shop that runs as separate processes, with two instances each of inventory, billing and checkout.
pub(crate) struct MultiProcessShop {
    /// The URL of the box office, where requests enter.
    pub(crate) box_office_url: String,
    pub(crate) gateway_url: String,
    /// The processes, in the order in which they were started.
    pub(crate) processes: Vec<Program>,
    pub(crate) folder: TempDir,
}

impl MultiProcessShop {
    /// Starts the shop and two lock clusters with one member each. `flags` returns an instance's extra flags,
    /// given its service, its index (0 or 1) and the URLs of both clusters.
    pub(crate) async fn start(flags: impl Fn(&str, usize, &[String]) -> String) -> Self {
        Self::start_with(None, flags).await
    }

    /// Like [`Self::start`], but billing calls `payment_url` instead of the gateway, if there is one.
    pub(crate) async fn start_with(
        payment_url: Option<&str>,
        flags: impl Fn(&str, usize, &[String]) -> String,
    ) -> Self {
        let mut shop = Self {
            box_office_url: String::new(),
            gateway_url: String::new(),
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
                "billing" => format!("--gateway-urls {}", payment_url.unwrap_or(&gateway)),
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
        shop.box_office_url = shop
            .serve(&format!("boxoffice {services} --gateway-url {gateway} --lock-urls {}", clusters[0]))
            .await;
        // A payment proxy starts later, and the shop is not ready without it.
        if payment_url.is_none() {
            testkit::wait_ready(DEADLINE, &shop.box_office_url).await;
        }
        shop.gateway_url = gateway;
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
}

/// Arms a delay in a service's critical section.
pub(crate) async fn widen_race(shop_url: &str, service: &str, delay: &str) {
    let request = testkit::http_client().put(format!("{shop_url}/v1/faults/{service}.critical-section"));
    let response = request.json(&json!({ "effect": format!("delay={delay}") })).send().await;
    response.unwrap().error_for_status().unwrap();
}
