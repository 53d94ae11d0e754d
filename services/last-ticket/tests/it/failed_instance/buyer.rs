//! Buyers who buy continuously, and keep a receipt for each purchase.
//!
//! A cart has one to three events, and one to three seats for each. Some purchases are sent twice at once,
//! and some are cancelled. A buyer retries if the response says so. The test fails if a ready shop does not
//! respond.

use std::cell::Cell;
use std::time::{Duration, Instant};

use buyers::{Answer, Order};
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
const SERVED_WITHIN: Duration = Duration::from_secs(300);

/// What a buyer knows about one purchase.
#[derive(Debug)]
pub(super) struct Receipt {
    pub(super) order: Order,
    /// The final response: tickets or a rejection.
    pub(super) answer: Answer,
    pub(super) is_cancelled: bool,
}

pub(super) struct Buyers<'a> {
    api: &'a ApiClient,
    /// The number of successful purchases per buyer.
    served: [Cell<u32>; BUYERS],
    is_stopped: Cell<bool>,
}

impl<'a> Buyers<'a> {
    pub(super) async fn with_new_events(api: &'a ApiClient) -> Self {
        for event in EVENTS {
            let capacity = if event == CLUB { CLUB_SEATS } else { 1_000_000 };
            api.event_with(event, json!({ "capacity": capacity, "resell_cancelled": event == CLUB })).await;
        }
        Self { api, served: Default::default(), is_stopped: Cell::new(false) }
    }

    pub(super) async fn buy_until_stopped(&self, seed: u64) -> Vec<Receipt> {
        let buy = async |buyer: usize| {
            let mut rng = StdRng::seed_from_u64(seed ^ buyer as u64);
            let mut receipts = Vec::new();
            while !self.is_stopped.get() {
                let receipt = self.purchase((receipts.len() * BUYERS + buyer) as u32, &mut rng).await;
                self.served[buyer].update(|count| count + u32::from(receipt.answer.is_completed()));
                receipts.push(receipt);
                // Leave CPU time for other tests.
                tokio::time::sleep(Duration::from_millis(rng.random_range(0..100))).await;
            }
            receipts
        };
        join_all((0..BUYERS).map(buy)).await.into_iter().flatten().collect()
    }

    /// Lets each buyer finish the purchase that is in progress.
    pub(super) fn stop(&self) {
        self.is_stopped.set(true);
    }

    /// Waits until the sale is running.
    pub(super) async fn some_get_tickets(&self) {
        let served = || self.served.iter().map(Cell::get).sum::<u32>();
        let before = served();
        eventually(SERVED_WITHIN, "three more sales", async || (served() >= before + 3).then_some(())).await;
    }

    /// Waits until each buyer completes two more purchases. The first may already be in flight, but the
    /// second is certainly new.
    pub(super) async fn each_gets_tickets(&self, when: &str) {
        let before = self.served.clone();
        eventually(SERVED_WITHIN, &format!("tickets for each buyer {when}"), async || {
            self.served.iter().zip(&before).all(|(now, before)| now.get() >= before.get() + 2).then_some(())
        })
        .await;
    }

    /// Checks that the club has neither lost nor gained a seat.
    pub(super) async fn sell_out_the_club(&self) {
        let club = EventId::parse(CLUB).unwrap();
        let all = self.click(&order(Strategy::Raft, "late", 0, &[(&club, CLUB_SEATS)])).await;
        let one_more = self.click(&order(Strategy::Raft, "late", 1, &[(&club, 1)])).await;
        assert!(all.is_completed(), "{all:?}\n{one_more:?}");
        assert!(one_more.is_sold_out(), "{all:?}\n{one_more:?}");
    }

    async fn purchase(&self, number: u32, rng: &mut StdRng) -> Receipt {
        let has_club = rng.random_bool(0.25);
        let order = random_order(number, has_club, rng);
        let (clicks, cancels) = (if rng.random_bool(0.3) { 2 } else { 1 }, has_club || rng.random_bool(0.1));

        // One click may get "sold out" and the other tickets, because a seat can become free between them.
        let answers = join_all((0..clicks).map(|_| self.click(&order))).await;
        let answer = answers.iter().find(|answer| answer.is_completed()).unwrap_or(&answers[0]).clone();
        for other in &answers {
            if other.is_sold_out() {
                assert!(has_club, "{order:?} had free seats: {other:?}");
            } else {
                assert_eq!(other.tickets, answer.tickets, "two clicks are one purchase: {answers:?}");
            }
        }

        let is_cancelled = cancels && answer.is_completed();
        if is_cancelled {
            self.cancel(answer.purchase_id.as_ref().unwrap()).await;
        }
        Receipt { order, answer, is_cancelled }
    }

    /// Retries an order until its response is final.
    async fn click(&self, order: &Order) -> Answer {
        eventually(SERVED_WITHIN, &format!("the end of {}", order.idempotency_key), async || {
            let answer = self.send(order.apply(self.api.request(Method::POST, Order::PATH))).await?;
            assert!(answer.is_allowed(), "{} got {answer:?}", order.idempotency_key);
            answer.is_final().then_some(answer)
        })
        .await
    }

    /// Sends a cancellation until the shop has accepted it.
    async fn cancel(&self, id: &PurchaseId) {
        eventually(SERVED_WITHIN, &format!("the cancellation of {id}"), async || {
            let request = self.api.request(Method::POST, &format!("/v1/purchases/{id}/cancel"));
            let answer = self.send(request).await?;
            match answer.status {
                Some(200 | 202) => Some(()),
                Some(503) if answer.is_allowed() => None,
                _ => panic!("the cancellation of {id} got {answer:?}"),
            }
        })
        .await;
    }

    /// Sends one request. Returns `None` if it has timed out while the whole shop was not ready for a long
    /// time.
    ///
    /// On an overloaded machine, an election can take a minute, and requests rightly wait for it. The buyer
    /// then tries again. A shop that stays unready still fails the test, after [`SERVED_WITHIN`].
    async fn send(&self, request: RequestBuilder) -> Option<Answer> {
        let mut unready_for = Duration::ZERO;
        let watch_shop = async {
            loop {
                let begun = Instant::now();
                tokio::time::sleep(Duration::from_secs(2)).await;
                let reply = try_send(self.api.request(Method::GET, "/readyz")).await;
                if reply.is_none_or(|reply| reply.status != 200) {
                    unready_for += begun.elapsed();
                }
            }
        };
        let answer = tokio::select! {
            response = request.timeout(REQUEST_TIMEOUT).send() => Answer::read(response).await,
            never = watch_shop => never,
        };
        let is_excused = answer.is_silent() && unready_for >= REQUEST_TIMEOUT / 4;
        (!is_excused).then_some(answer)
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
