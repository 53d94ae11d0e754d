//! Runs concurrent buyers, one task each, and checks their responses.
//!
//! Responses are compared by their label, such as `503 contended`. A machine stall is a pause of the
//! overloaded test machine, which can cause timeouts even in a correct shop.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use buyers::{Order, Record, Shop};
use testkit::{DEADLINE, Retries, StallWatch};
use ticketing_types::{Buyer, Card, Cart, EventId, Line, Quantity, Strategy};
use tokio::sync::{Barrier, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Longer than the services' own timeouts, so that they can report the outcome.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(75);
/// The delay before a retry if the response has no `Retry-After`.
const RETRY_DELAY_DEFAULT: Duration = Duration::from_millis(100);
/// The longest delay before a retry, whatever `Retry-After` says.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);

/// The response label of a purchase rejected during a long election. Nothing was done.
pub(crate) const LOCK_UNAVAILABLE: &str = "503 lock-unavailable";
/// The response label of a purchase that lost a write conflict on every attempt. Expected in a burst whose
/// buyers do not all use the same lock.
pub(crate) const CONTENDED: &str = "503 contended";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    /// One request each.
    Never,
    /// Retry only if the lock cluster was unavailable after a machine stall.
    AfterStall,
    /// Retry with the same key until the response is final or [`DEADLINE`] has passed. For tests that provoke
    /// transient errors, for example by killing a service.
    UntilFinal,
}

pub(crate) struct Crowd {
    buyers: JoinSet<Vec<Record>>,
    /// The number of completed purchases so far.
    sold: watch::Receiver<u64>,
    no_more_retries: CancellationToken,
}

impl Crowd {
    /// Starts all buyers at the same moment.
    pub(crate) fn start(shop: &Shop, orders: Vec<Order>, policy: RetryPolicy) -> Self {
        let barrier = Arc::new(Barrier::new(orders.len()));
        let (sold_tx, sold) = watch::channel(0);
        let no_more_retries = CancellationToken::new();
        let mut buyers = JoinSet::new();
        for order in orders {
            let shop = shop.clone();
            let barrier = Arc::clone(&barrier);
            let sold_tx = sold_tx.clone();
            let no_more_retries = no_more_retries.clone();
            buyers.spawn(async move {
                barrier.wait().await;
                buy(&shop, &order, policy, &sold_tx, &no_more_retries).await
            });
        }
        Self { buyers, sold, no_more_retries }
    }

    /// Waits until this many buyers have a ticket.
    pub(crate) async fn wait_for_sales(&mut self, tickets: u64) {
        let enough_sales = async { self.sold.wait_for(|&sold| sold >= tickets).await.is_ok() };
        match tokio::time::timeout(DEADLINE, enough_sales).await {
            Ok(true) => {}
            Ok(false) => {
                let records = std::mem::take(&mut self.buyers).join_all().await.concat();
                panic!("all buyers finished with fewer than {tickets} sales: {:?}", outcomes(&records));
            }
            Err(_) => panic!("fewer than {tickets} sales within {DEADLINE:?}"),
        }
    }

    /// Makes each buyer's current request its last.
    pub(crate) fn stop_retrying(&self) {
        self.no_more_retries.cancel();
    }

    /// Waits for all buyers, and returns a record of each request.
    pub(crate) async fn records(self) -> Vec<Record> {
        self.buyers.join_all().await.into_iter().flatten().collect()
    }

    /// Waits for all buyers, and returns the record of each one's last request.
    pub(crate) async fn last_records(self) -> Vec<Record> {
        self.buyers.join_all().await.into_iter().filter_map(|mut attempts| attempts.pop()).collect()
    }
}

/// Sends one buyer's order, retrying as `policy` says. Returns a record of each attempt.
async fn buy(
    shop: &Shop,
    order: &Order,
    policy: RetryPolicy,
    sold: &watch::Sender<u64>,
    no_more_retries: &CancellationToken,
) -> Vec<Record> {
    let started_at = Instant::now();
    let mut records = Vec::new();
    let mut retries = Retries::start();

    for attempt in 0.. {
        let sent_at = Instant::now();
        let response = shop.buy(order, REQUEST_TIMEOUT).await;
        if response.is_completed() {
            sold.send_modify(|sold| *sold += 1);
        }

        let record = Record::new(order, attempt, sent_at - started_at, sent_at.elapsed(), response);
        let must_retry = started_at.elapsed() < DEADLINE && should_retry(policy, &record, &mut retries).await;
        records.push(record);
        if !must_retry || no_more_retries.is_cancelled() {
            break;
        }
    }
    records
}

/// Returns whether the buyer should retry, after sleeping for the retry delay if so.
async fn should_retry(policy: RetryPolicy, record: &Record, retries: &mut Retries) -> bool {
    let response = &record.response;
    let failure = format!("{} got {}", record.idempotency_key, response.label());
    match policy {
        RetryPolicy::AfterStall if response.label() == LOCK_UNAVAILABLE => retries.excuses(&failure).await,
        RetryPolicy::UntilFinal if !response.is_final() => {
            eprintln!("repeated, because {failure}");
            let delay = response.retry_after_s.map_or(RETRY_DELAY_DEFAULT, Duration::from_secs);
            tokio::time::sleep(delay.min(RETRY_DELAY_MAX)).await;
            true
        }
        _ => false,
    }
}

/// Returns the order of buyer `index` in a group, with a card that works. Each item is an event and a number
/// of seats.
pub(crate) fn order(strategy: Strategy, group: &'static str, index: u32, items: &[(&EventId, u64)]) -> Order {
    let to_line = |&(event_id, quantity): &(&EventId, u64)| Line {
        event_id: event_id.clone(),
        quantity: Quantity::try_from(quantity).unwrap(),
    };
    Order {
        group,
        index,
        idempotency_key: format!("{group}-{index}"),
        buyer: Buyer::parse(format!("{group}-{index}")).unwrap(),
        items: Cart::try_from(items.iter().map(to_line).collect::<Vec<_>>()).unwrap(),
        card: Card::CardOk,
        strategy,
        charge_strategy: None,
        payment_key: None,
        fault: None,
        instance_index: None,
    }
}

/// Counts the responses by label.
pub(crate) fn outcomes(records: &[Record]) -> BTreeMap<String, usize> {
    let mut outcomes = BTreeMap::new();
    for record in records {
        *outcomes.entry(record.response.label()).or_insert(0) += 1;
    }
    outcomes
}

/// Fails if a buyer had to retry, unless the machine stalled or the response's label is in `provoked`.
#[track_caller]
pub(crate) fn assert_retries_are_excused(records: &[Record], provoked: &[&str], watch: &StallWatch) {
    let retried = records.iter().map(|record| &record.response).filter(|response| !response.is_final());
    let unprovoked = retried.filter(|response| !provoked.contains(&response.label().as_str()));
    let details =
        BTreeSet::from_iter(unprovoked.map(|response| response.detail.as_deref().unwrap_or_default()));
    if !details.is_empty() {
        let failure = format!("buyers had to retry: {:?}, with the details {details:?}", outcomes(records));
        assert!(watch.excuses(&failure), "{failure}");
    }
}

/// Fails if a request got no response, or one that load must not cause, such as a 500.
#[track_caller]
pub(crate) fn assert_allowed(records: &[Record]) {
    let disallowed: Vec<_> = records.iter().filter(|record| !record.response.is_allowed()).collect();
    assert!(disallowed.is_empty(), "{:?}\n{disallowed:#?}", outcomes(records));
}
