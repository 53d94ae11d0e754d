//! A sale while the lock cluster's members have a round-trip time of 150 ms, as on two continents. Each
//! member is embedded in a service instance, its host.

use std::cell::Cell;

use buyers::{Order, PurchaseResponse};
use futures::future::join_all;
use reqwest::Method;
use testkit::{DEADLINE, eventually};
use ticketing_types::{EventId, Strategy};

use crate::support::client::assert_audit_passes;
use crate::support::deployment::{Deployment, Topology};
use crate::support::{ApiClient, order};

const SEATS: u32 = 12;
const BUYERS: u32 = 4;

/// The state that the concurrent buyers share.
struct Sale {
    api: ApiClient,
    event: EventId,
    next_order: Cell<u32>,
    tickets_sold: Cell<u32>,
}

impl Sale {
    /// Buys tickets one at a time, retrying each order until its response is final.
    async fn buy_until_sold_out(&self) {
        loop {
            let number = self.next_order.replace(self.next_order.get() + 1);
            let order = order(Strategy::Raft, "far", number, &[(&self.event, 1)]);
            let response = eventually(DEADLINE, "the end of a purchase", async || {
                let request = order.apply(self.api.request(Method::POST, Order::PATH));
                let response = PurchaseResponse::read(request.send().await).await;
                response.is_final().then_some(response)
            })
            .await;

            if response.is_sold_out() {
                return;
            }
            if response.is_completed() {
                self.tickets_sold.update(|sold| sold + 1);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn every_seat_is_sold_once_although_the_leaders_host_is_killed() {
    let mut deployment =
        Deployment::start_with(Topology::Embedded, None, &[("SESSION_TTL_MS", "5000")]).await;
    let api = deployment.api.clone();
    api.arm("raft.round-trip", "delay=150ms").await;
    let event = api.event("far", SEATS).await;
    let sale = Sale { api: api.clone(), event, next_order: Cell::new(0), tickets_sold: Cell::new(0) };

    let kill_leader = async {
        eventually(DEADLINE, "a first ticket", async || (sale.tickets_sold.get() > 0).then_some(())).await;
        let host = deployment.leader_host().await;
        deployment.kill(host).await;
    };
    let buyers = join_all((0..BUYERS).map(|_| sale.buy_until_sold_out()));
    tokio::join!(buyers, kill_leader);

    // A purchase interrupted by the kill may be compensated, which frees its seat.
    api.settled_audit_within(&sale.event, DEADLINE).await;
    sale.buy_until_sold_out().await;
    assert_eq!(sale.tickets_sold.get(), SEATS);
    assert_audit_passes(&api.settled_audit_within(&sale.event, DEADLINE).await);
}
