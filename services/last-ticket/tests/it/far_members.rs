//! The shop with embedded members that are 150 ms apart, as on two continents.

use std::cell::Cell;

use buyers::{Answer, Order};
use futures::future::join_all;
use reqwest::Method;
use testkit::{DEADLINE, eventually};
use ticketing_types::{EventId, Strategy};

use crate::support::client::assert_audit_passes;
use crate::support::deployment::{Deployment, HOSTS, Topology};
use crate::support::{ApiClient, order};

const SEATS: u32 = 12;
const BUYERS: u32 = 4;

struct Sale {
    api: ApiClient,
    event: EventId,
    orders: Cell<u32>,
    tickets: Cell<u32>,
}

impl Sale {
    /// Buys tickets one at a time, retrying each order until its response is final.
    async fn buy_until_sold_out(&self) {
        loop {
            let number = self.orders.replace(self.orders.get() + 1);
            let order = order(Strategy::Raft, "far", number, &[(&self.event, 1)]);
            let answer = eventually(DEADLINE, "the end of a purchase", async || {
                let request = order.apply(self.api.request(Method::POST, Order::PATH));
                Some(Answer::read(request.send().await).await).filter(Answer::is_final)
            })
            .await;
            if answer.is_sold_out() {
                return;
            }
            self.tickets.update(|tickets| tickets + u32::from(answer.is_completed()));
        }
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_seat_is_sold_once_although_the_leaders_host_is_killed() {
    let mut deployment =
        Deployment::start_with(Topology::Embedded, None, &[("SESSION_TTL_MS", "5000")]).await;
    let api = deployment.api.clone();
    api.arm("raft.round-trip", "delay=150ms").await;
    let event = api.event("far", SEATS).await;
    let sale = Sale { api: api.clone(), event, orders: Cell::new(0), tickets: Cell::new(0) };

    let kill = async {
        eventually(DEADLINE, "a first ticket", async || (sale.tickets.get() > 0).then_some(())).await;
        let host = HOSTS[api.lock_leader().await as usize - 1];
        deployment.kill(host).await;
    };
    tokio::join!(join_all((0..BUYERS).map(|_| sale.buy_until_sold_out())), kill);

    // A purchase interrupted by the kill may be compensated, which frees its seat.
    api.settled_audit_within(&sale.event, DEADLINE).await;
    sale.buy_until_sold_out().await;
    assert_eq!(sale.tickets.get(), SEATS);
    assert_audit_passes(&api.settled_audit_within(&sale.event, DEADLINE).await);
}
