//! PostgreSQL's primary and standby swap roles during a sale. The old primary stays up, read-only.
//!
//! Set `SWITCHOVERS` to switch more than once.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::Value;
use testkit::{DEADLINE, TestDb, eventually, wait_ready};
use tokio_util::sync::CancellationToken;

use crate::support::client::{assert_audit_passes, cart, local_url, send_retrying};
use crate::support::{ApiClient, free_ports, program};

/// The strategy of each buyer.
const STRATEGIES: [&str; 4] = ["raft", "raft", "atomic", "row"];
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// The number of sales to wait for, both before and after a switchover.
const SALES_PER_PHASE: usize = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn no_sold_ticket_is_lost_in_a_switchover() {
    let switchovers: u32 =
        std::env::var("SWITCHOVERS").map_or(1, |text| text.parse().expect("SWITCHOVERS is a number"));
    let servers = tokio::join!(testkit::own_postgres(), testkit::own_postgres());
    let (Some(mut primary), Some(mut standby)) = servers else { return };
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    command.env("DATABASE_URL", format!("postgres://postgres@{},{}/shop", primary.host(), standby.host()));
    let _shop = program::spawn(command, &ports).await;
    let api = ApiClient::at(&ports);

    let mut sales = Vec::new();
    for number in 1..=switchovers {
        standby.follow(&primary).await;
        let sale = Sale { api: api.clone(), event: format!("gala-{number}"), sold: Arc::default() };
        let event = api.event(&sale.event, 10_000).await;
        sale.run_through_switchover(&primary, &standby).await;
        sales.push((event, sale));
        (primary, standby) = (standby, primary);
    }

    // Every acknowledged purchase still has its tickets.
    for (event, sale) in sales {
        let audit = api.settled_audit(&event).await;
        let sold = sale.sold.lock().unwrap().clone();
        for purchase in &sold {
            let current =
                api.get(&format!("/v1/purchases/{}", purchase["id"].as_str().unwrap())).await.is(200).body;
            assert_eq!(current["status"], "completed", "{purchase} is now {current}");
            assert_eq!(current["tickets"], purchase["tickets"], "{purchase} is now {current}");
        }
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, sold.len() as i64);
    }
    let audit = api.get("/v1/audit?wait=30s").await.is(200).body;
    assert_eq!(audit["verdict"], "pass", "{audit}");
}

/// The sale of one event, shared by its buyers' tasks.
#[derive(Clone)]
struct Sale {
    api: ApiClient,
    event: String,
    /// The bodies of the 201 responses.
    sold: Arc<Mutex<Vec<Value>>>,
}

impl Sale {
    /// Keeps the buyers buying before, during and after one switchover.
    async fn run_through_switchover(&self, primary: &TestDb, standby: &TestDb) {
        let stop = CancellationToken::new();
        let buyers: Vec<_> = (0..STRATEGIES.len())
            .map(|buyer| tokio::spawn(self.clone().buy_until(stop.clone(), buyer)))
            .collect();
        self.wait_for_more_sales().await;

        let started_at = Instant::now();
        primary.switch_over_to(standby).await;
        // Check sales first: connections must move to the new primary without the help of a readiness probe.
        self.wait_for_more_sales().await;
        let ports = self.api.ports();
        for port in
            [ports.checkout, ports.inventory, ports.billing, [ports.gateway, ports.box_office]].concat()
        {
            wait_ready(DEADLINE, &local_url(port)).await;
        }
        let elapsed = started_at.elapsed();

        stop.cancel();
        let results =
            tokio::time::timeout(DEADLINE, join_all(buyers)).await.expect("each buyer gets a response");
        results.into_iter().for_each(Result::unwrap);
        println!(
            "{}: {} tickets; selling and ready again after {elapsed:.1?}",
            self.event,
            self.sold_count()
        );
    }

    /// Buys one ticket after the other. Repeats each request until it has its ticket.
    async fn buy_until(self, stop: CancellationToken, buyer: usize) {
        for number in (0..u32::MAX).take_while(|_| !stop.is_cancelled()) {
            let order = cart(&format!("buyer-{buyer}-{number}"), "card_ok", &[&self.event]);
            let purchase = loop {
                tokio::time::sleep(REQUEST_INTERVAL).await;
                let request = self.api.purchase(&self.event, &order);
                let reply = send_retrying(request.header("lock-strategy", STRATEGIES[buyer])).await;
                let must_retry = matches!(reply.status, 202 | 503) || reply.slug() == "purchase-in-progress";
                if !must_retry {
                    break reply.is(201).body;
                }
            };

            // Reading the purchase back may fail, but must not return stale data.
            let read = self.api.get(&format!("/v1/purchases/{}", purchase["id"].as_str().unwrap())).await;
            assert!(read.status == 503 || read.body["status"] == "completed", "an old read: {}", read.body);
            self.sold.lock().unwrap().push(purchase);
        }
    }

    async fn wait_for_more_sales(&self) {
        let goal = self.sold_count() + SALES_PER_PHASE;
        eventually(DEADLINE, "more sales", async || (self.sold_count() >= goal).then_some(())).await;
    }

    fn sold_count(&self) -> usize {
        self.sold.lock().unwrap().len()
    }
}
