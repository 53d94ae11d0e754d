//! Buyers who buy at the same time, one task each.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use buyers::{Order, Record, Shop};
use testkit::DEADLINE;
use ticketing_types::billing::Card;
use ticketing_types::{Buyer, Cart, EventId, Line, Quantity, Strategy};
use tokio::sync::{Barrier, watch};
use tokio::task::JoinSet;

/// Timeout of one request: longer than those of the services, so that they can report the outcome.
const PATIENCE: Duration = Duration::from_secs(75);
/// Longest pause between two requests, whatever `Retry-After` says.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The label of the answer to a purchase during a long election. Nothing was done.
pub(crate) const LOCK_UNAVAILABLE: &str = "503 lock-unavailable";

/// How the buyers behave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Manner {
    /// One request each.
    Once,
    /// One request each, but a buyer retries if the lock cluster did not answer, as during an election.
    UntilLocksAnswer,
    /// Each buyer retries under the same key until the answer is final.
    UntilKnown,
}

/// Buyers in progress.
pub(crate) struct Crowd {
    buyers: JoinSet<Vec<Record>>,
    sold: watch::Receiver<u64>,
}

impl Crowd {
    /// Starts all buyers at the same moment.
    pub(crate) fn release(shop: &Shop, orders: Vec<Order>, manner: Manner) -> Self {
        let door = Arc::new(Barrier::new(orders.len()));
        let (count, sold) = watch::channel(0);
        let mut buyers = JoinSet::new();
        for order in orders {
            let (shop, door, count) = (shop.clone(), Arc::clone(&door), count.clone());
            buyers.spawn(async move {
                door.wait().await;
                buy(&shop, &order, manner, &count).await
            });
        }
        Self { buyers, sold }
    }

    /// Waits until this many buyers have a ticket.
    pub(crate) async fn has_sold(&mut self, tickets: u64) {
        let enough = tokio::time::timeout(DEADLINE, self.sold.wait_for(|&sold| sold >= tickets)).await;
        assert!(matches!(enough, Ok(Ok(_))), "fewer than {tickets} sales within {DEADLINE:?}");
    }

    /// Waits for all buyers, and returns a record of each request.
    pub(crate) async fn records(self) -> Vec<Record> {
        self.buyers.join_all().await.into_iter().flatten().collect()
    }
}

async fn buy(shop: &Shop, order: &Order, manner: Manner, sold: &watch::Sender<u64>) -> Vec<Record> {
    let started = Instant::now();
    let mut records = Vec::new();
    for attempt in 0.. {
        let sent = Instant::now();
        let answer = shop.buy(order, PATIENCE).await;
        if answer.is_completed() {
            sold.send_modify(|sold| *sold += 1);
        }
        let must_retry = match manner {
            Manner::Once => false,
            Manner::UntilLocksAnswer => answer.label() == LOCK_UNAVAILABLE,
            Manner::UntilKnown => !answer.is_final(),
        };
        let pause = answer.retry_after_s.map_or(Duration::from_millis(100), Duration::from_secs);
        records.push(Record::new(order, attempt, sent - started, sent.elapsed(), answer));
        if !must_retry || started.elapsed() > DEADLINE {
            break;
        }
        tokio::time::sleep(pause.min(PAUSE_MAX)).await;
    }
    records
}

/// The order of buyer `index` of a group, with a card that works.
pub(crate) fn order(strategy: Strategy, group: &'static str, index: u32, items: &[(&EventId, u64)]) -> Order {
    let line = |&(event_id, quantity): &(&EventId, u64)| Line {
        event_id: event_id.clone(),
        quantity: Quantity::try_from(quantity).unwrap(),
    };
    Order {
        group,
        index,
        idempotency_key: format!("{group}-{index}"),
        buyer: Buyer::parse(format!("{group}-{index}")).unwrap(),
        items: Cart::try_from(items.iter().map(line).collect::<Vec<_>>()).unwrap(),
        card: Card::CardOk,
        strategy,
        charge_strategy: None,
        payment_key: None,
        fault: None,
    }
}

/// Counts the answers by outcome.
pub(crate) fn outcomes(records: &[Record]) -> BTreeMap<String, usize> {
    let mut outcomes = BTreeMap::new();
    for record in records {
        *outcomes.entry(record.answer.label()).or_insert(0) += 1;
    }
    outcomes
}

/// Fails if a request has no answer, or one that contention must not cause (I9).
#[track_caller]
pub(crate) fn assert_allowed(records: &[Record]) {
    let wrong: Vec<_> = records.iter().filter(|record| !record.answer.is_allowed()).collect();
    assert!(wrong.is_empty(), "{:?}\n{wrong:#?}", outcomes(records));
}
