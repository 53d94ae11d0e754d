//! Buyers who buy continuously, and keep a receipt for each purchase.
//!
//! A cart has one to three events, and one to three seats for each. Some purchases are sent twice at once,
//! and some are cancelled. A buyer retries if the response says so. The test fails if a ready shop does not
//! respond.

use std::cell::Cell;
use std::time::{Duration, Instant};

use buyers::{Order, PurchaseResponse};
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::eventually;
use ticketing_types::{EventId, PurchaseId, Strategy};

use super::REQUEST_TIMEOUT;
use crate::support::client::try_send;
use crate::support::{ApiClient, order};

const BUYERS: usize = 5;
pub(super) const EVENTS: [&str; 3] = ["gala", "opera", CLUB];
/// The only event that can sell out. Its buyers always cancel, so they compete for its last seats during each
/// outage.
const CLUB: &str = "club";
const CLUB_SEATS: u64 = 4;
/// Timeout for a series of requests, each of which may take [`REQUEST_TIMEOUT`].
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(300);
const READINESS_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// What a buyer knows about one purchase.
#[derive(Debug)]
pub(super) struct Receipt {
    pub(super) order: Order,
    /// The final response: tickets or a rejection.
    pub(super) response: PurchaseResponse,
    pub(super) is_cancelled: bool,
}

pub(super) struct Buyers<'a> {
    api: &'a ApiClient,
    /// The number of successful purchases per buyer.
    sales: [Cell<u32>; BUYERS],
    is_stopped: Cell<bool>,
}

impl<'a> Buyers<'a> {
    pub(super) async fn with_new_events(api: &'a ApiClient) -> Self {
        for event in EVENTS {
            let capacity = if event == CLUB { CLUB_SEATS } else { 1_000_000 };
            api.event_with(event, json!({ "capacity": capacity, "resell_cancelled": event == CLUB })).await;
        }
        Self { api, sales: Default::default(), is_stopped: Cell::new(false) }
    }

    /// Runs all buyers concurrently until [`Self::stop`], and returns their receipts.
    pub(super) async fn buy_until_stopped(&self, seed: u64) -> Vec<Receipt> {
        let buyers = (0..BUYERS).map(|buyer| self.run_buyer(buyer, seed));
        join_all(buyers).await.into_iter().flatten().collect()
    }

    async fn run_buyer(&self, buyer: usize, seed: u64) -> Vec<Receipt> {
        let mut rng = StdRng::seed_from_u64(seed ^ buyer as u64);
        let mut receipts = Vec::new();
        while !self.is_stopped.get() {
            // Order numbers are unique across all buyers.
            let number = (receipts.len() * BUYERS + buyer) as u32;
            let receipt = self.purchase(number, &mut rng).await;
            if receipt.response.is_completed() {
                self.sales[buyer].update(|count| count + 1);
            }
            receipts.push(receipt);

            // Leave CPU time for other tests.
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..100))).await;
        }
        receipts
    }

    /// Lets each buyer finish the purchase that is in progress.
    pub(super) fn stop(&self) {
        self.is_stopped.set(true);
    }

    /// Waits for three more sales, by any buyers.
    pub(super) async fn wait_for_sales(&self) {
        let sales = || self.sales.iter().map(Cell::get).sum::<u32>();
        let before = sales();
        eventually(PROGRESS_TIMEOUT, "three more sales", async || (sales() >= before + 3).then_some(()))
            .await;
    }

    /// Waits until each buyer completes two more purchases. The first may already be in flight, but the
    /// second is certainly new.
    pub(super) async fn wait_for_each_buyer(&self, when: &str) {
        let before = self.sales.clone();
        eventually(PROGRESS_TIMEOUT, &format!("tickets for each buyer {when}"), async || {
            self.sales.iter().zip(&before).all(|(now, before)| now.get() >= before.get() + 2).then_some(())
        })
        .await;
    }

    /// Checks that the club has neither lost nor gained a seat.
    pub(super) async fn sell_out_the_club(&self) {
        let club = EventId::parse(CLUB).unwrap();
        let all_seats = self.buy_until_final(&order(Strategy::Raft, "late", 0, &[(&club, CLUB_SEATS)])).await;
        let one_more = self.buy_until_final(&order(Strategy::Raft, "late", 1, &[(&club, 1)])).await;
        assert!(all_seats.is_completed(), "{all_seats:?}\n{one_more:?}");
        assert!(one_more.is_sold_out(), "{all_seats:?}\n{one_more:?}");
    }

    /// Makes one random purchase, and possibly cancels it.
    async fn purchase(&self, number: u32, rng: &mut StdRng) -> Receipt {
        let has_club = rng.random_bool(0.25);
        let order = random_order(number, has_club, rng);
        let clicks = if rng.random_bool(0.3) { 2 } else { 1 };
        let wants_to_cancel = has_club || rng.random_bool(0.1);

        // One click may get "sold out" and the other tickets, because a seat can become free between them.
        let responses = join_all((0..clicks).map(|_| self.buy_until_final(&order))).await;
        let response =
            responses.iter().find(|response| response.is_completed()).unwrap_or(&responses[0]).clone();
        for other in &responses {
            if other.is_sold_out() {
                assert!(has_club, "{order:?} had free seats: {other:?}");
            } else {
                assert_eq!(other.tickets, response.tickets, "two clicks are one purchase: {responses:?}");
            }
        }

        let is_cancelled = wants_to_cancel && response.is_completed();
        if is_cancelled {
            self.cancel(response.purchase_id.as_ref().unwrap()).await;
        }
        Receipt { order, response, is_cancelled }
    }

    /// Retries an order until its response is final.
    async fn buy_until_final(&self, order: &Order) -> PurchaseResponse {
        eventually(PROGRESS_TIMEOUT, &format!("the end of {}", order.idempotency_key), async || {
            let response = self.send(order.apply(self.api.request(Method::POST, Order::PATH))).await?;
            assert!(response.is_allowed(), "{} got {response:?}", order.idempotency_key);
            response.is_final().then_some(response)
        })
        .await
    }

    /// Sends a cancellation until the shop has accepted it.
    async fn cancel(&self, id: &PurchaseId) {
        eventually(PROGRESS_TIMEOUT, &format!("the cancellation of {id}"), async || {
            let request = self.api.request(Method::POST, &format!("/v1/purchases/{id}/cancel"));
            let response = self.send(request).await?;
            match response.status {
                Some(200 | 202) => Some(()),
                Some(503) if response.is_allowed() => None,
                _ => panic!("the cancellation of {id} got {response:?}"),
            }
        })
        .await;
    }

    /// Sends one request. Returns `None` if it got no response, and the shop was unready for at least a
    /// quarter of [`REQUEST_TIMEOUT`] meanwhile.
    ///
    /// On an overloaded machine, an election can take a minute, and requests have to wait for it. The buyer
    /// then tries again. A shop that stays unready still fails the test, after [`PROGRESS_TIMEOUT`].
    async fn send(&self, request: RequestBuilder) -> Option<PurchaseResponse> {
        let mut unready_for = Duration::ZERO;
        let poll_readiness = async {
            loop {
                let started_at = Instant::now();
                tokio::time::sleep(READINESS_POLL_INTERVAL).await;
                let reply = try_send(self.api.request(Method::GET, "/readyz")).await;
                if reply.is_none_or(|reply| reply.status != 200) {
                    unready_for += started_at.elapsed();
                }
            }
        };
        let response = tokio::select! {
            response = request.timeout(REQUEST_TIMEOUT).send() => PurchaseResponse::read(response).await,
            never = poll_readiness => never,
        };

        let timed_out_while_unready = response.is_silent() && unready_for >= REQUEST_TIMEOUT / 4;
        if timed_out_while_unready { None } else { Some(response) }
    }
}

fn random_order(number: u32, has_club: bool, rng: &mut StdRng) -> Order {
    let [gala, opera, club] = EVENTS.map(|event| EventId::parse(event).unwrap());
    let mut events = vec![gala, opera];
    events.shuffle(rng);
    events.truncate(rng.random_range(1..=2));
    events.extend(has_club.then_some(club));
    let items: Vec<_> = events.iter().map(|event| (event, rng.random_range(1..=3))).collect();
    order(Strategy::Raft, "order", number, &items)
}
