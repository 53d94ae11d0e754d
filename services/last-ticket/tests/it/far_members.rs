//! The shop with embedded members that are 150 ms apart, as on two continents.

use std::cell::Cell;

use buyers::{Answer, Order};
use futures::future::join_all;
use reqwest::Method;
use testkit::{DEADLINE, eventually};
use ticketing_types::{EventId, Strategy};

use crate::support::client::assert_kept;
use crate::support::deployment::{HOSTS, Programs, Wiring};
use crate::support::{Door, order};

const SEATS: u32 = 12;
const BUYERS: u32 = 4;

struct Sale {
    door: Door,
    event: EventId,
    orders: Cell<u32>,
    tickets: Cell<u32>,
}

impl Sale {
    /// Buys one ticket after the other. Repeats each order until its answer is final.
    async fn buy_until_sold_out(&self) {
        loop {
            let number = self.orders.replace(self.orders.get() + 1);
            let order = order(Strategy::Raft, "far", number, &[(&self.event, 1)]);
            let answer = eventually(DEADLINE, "the end of a purchase", async || {
                let request = order.apply(self.door.request(Method::POST, Order::PATH));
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
async fn exactly_the_seats_are_sold_although_the_host_of_the_leader_is_killed() {
    let mut programs = Programs::start_with(Wiring::Embedded, None, &[("SESSION_TTL_MS", "5000")]).await;
    let door = programs.door.clone();
    door.arm("raft.round-trip", "delay=150ms").await;
    let event = door.event("far", SEATS).await;
    let sale = Sale { door: door.clone(), event, orders: Cell::new(0), tickets: Cell::new(0) };

    let kill = async {
        eventually(DEADLINE, "a first ticket", async || (sale.tickets.get() > 0).then_some(())).await;
        let host = HOSTS[door.lock_leader().await as usize - 1];
        programs.kill(host).await;
    };
    tokio::join!(join_all((0..BUYERS).map(|_| sale.buy_until_sold_out())), kill);

    // A purchase that the kill has interrupted can be undone, which frees its seat.
    door.at_rest_within(&sale.event, DEADLINE).await;
    sale.buy_until_sold_out().await;
    assert_eq!(sale.tickets.get(), SEATS);
    assert_kept(&door.at_rest_within(&sale.event, DEADLINE).await);
}
