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
const BUYERS: [&str; 4] = ["raft", "raft", "atomic", "row"];
/// The pause between two requests of a buyer.
const PAUSE: Duration = Duration::from_millis(50);
/// The number of sales to wait for, both before and after a switchover.
const SALES: usize = 30;

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_sold_ticket_is_lost_in_a_switchover() {
    let count: u32 =
        std::env::var("SWITCHOVERS").map_or(1, |text| text.parse().expect("SWITCHOVERS is a number"));
    let servers = tokio::join!(testkit::own_postgres(), testkit::own_postgres());
    let (Some(mut primary), Some(mut standby)) = servers else { return };
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    command.env("DATABASE_URL", format!("postgres://postgres@{},{}/shop", primary.host(), standby.host()));
    let (_shop, api) = (program::spawn(command, &ports).await, ApiClient::at(&ports));

    let mut sales = Vec::new();
    for number in 1..=count {
        standby.follow(&primary).await;
        let sale = Sale { api: api.clone(), event: format!("gala-{number}"), sold: Arc::default() };
        let event = api.event(&sale.event, 10_000).await;
        sale.run_through_switchover(&primary, &standby).await;
        sales.push((event, sale));
        (primary, standby) = (standby, primary);
    }
    for (event, sale) in sales {
        let (audit, sold) = (api.settled_audit(&event).await, sale.sold.lock().unwrap().clone());
        for answer in &sold {
            let now =
                api.get(&format!("/v1/purchases/{}", answer["id"].as_str().unwrap())).await.is(200).body;
            assert_eq!(now["status"], "completed", "{answer} is now {now}");
            assert_eq!(now["tickets"], answer["tickets"], "{answer} is now {now}");
        }
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, sold.len() as i64);
    }
    let audit = api.get("/v1/audit?wait=30s").await.is(200).body;
    assert_eq!(audit["verdict"], "pass", "{audit}");
}

#[derive(Clone)]
struct Sale {
    api: ApiClient,
    event: String,
    /// The bodies of the 201 responses.
    sold: Arc<Mutex<Vec<Value>>>,
}

impl Sale {
    async fn run_through_switchover(&self, primary: &TestDb, standby: &TestDb) {
        let end = CancellationToken::new();
        let buyers: Vec<_> =
            (0..BUYERS.len()).map(|at| tokio::spawn(self.clone().buy_until(end.clone(), at))).collect();
        self.sells_more().await;

        let began = Instant::now();
        primary.switch_over_to(standby).await;
        // Check sales first: connections must move to the new primary without the help of a readiness probe.
        self.sells_more().await;
        let ports = self.api.ports();
        for port in
            [ports.checkout, ports.inventory, ports.billing, [ports.gateway, ports.front_door]].concat()
        {
            wait_ready(DEADLINE, &local_url(port)).await;
        }
        let took = began.elapsed();

        end.cancel();
        let ended =
            tokio::time::timeout(DEADLINE, join_all(buyers)).await.expect("each buyer gets an answer");
        ended.into_iter().for_each(Result::unwrap);
        println!("{}: {} tickets; selling and ready again after {took:.1?}", self.event, self.count());
    }

    /// Buys one ticket after the other. Repeats each request until it has its ticket.
    async fn buy_until(self, end: CancellationToken, at: usize) {
        for number in (0..u32::MAX).take_while(|_| !end.is_cancelled()) {
            let order = cart(&format!("buyer-{at}-{number}"), "card_ok", &[&self.event]);
            let answer = loop {
                tokio::time::sleep(PAUSE).await;
                let reply =
                    send_retrying(self.api.purchase(&self.event, &order).header("lock-strategy", BUYERS[at]))
                        .await;
                if !matches!(reply.status, 202 | 503) && reply.slug() != "purchase-in-progress" {
                    break reply.is(201).body;
                }
            };
            let read = self.api.get(&format!("/v1/purchases/{}", answer["id"].as_str().unwrap())).await;
            assert!(read.status == 503 || read.body["status"] == "completed", "an old read: {}", read.body);
            self.sold.lock().unwrap().push(answer);
        }
    }

    async fn sells_more(&self) {
        let goal = self.count() + SALES;
        eventually(DEADLINE, "more sales", async || (self.count() >= goal).then_some(())).await;
    }

    fn count(&self) -> usize {
        self.sold.lock().unwrap().len()
    }
}
