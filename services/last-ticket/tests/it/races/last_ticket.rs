//! One seat, fifty buyers over all instances: exactly one of them gets it and pays for it.

use futures::StreamExt as _;
use ticketing_types::Strategy;

use crate::support::crowd::{assert_allowed, assert_retries_are_excused, outcomes};
use crate::support::{AllInOne, Crowd, RetryPolicy, order};

const BUYERS: u32 = 50;

fn repetition_count() -> u32 {
    if testkit::is_thorough() { 200 } else { 4 }
}

/// Repetitions that run at the same time: different events wait for different locks.
const CONCURRENT_REPETITIONS: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_ticket_is_sold_once_in_each_repetition() {
    let shop = AllInOne::on_sqlite().await;
    sells_the_last_ticket_once(&shop, BUYERS, repetition_count()).await;
    shop.stop().await;
}

/// Repeatedly sells a one-seat event to the same group of buyers.
pub(crate) async fn sells_the_last_ticket_once(shop: &AllInOne, buyers: u32, repetitions: u32) {
    let repetitions = futures::stream::iter(0..repetitions);
    repetitions
        .for_each_concurrent(CONCURRENT_REPETITIONS, |repetition| run_repetition(shop, buyers, repetition))
        .await;
}

async fn run_repetition(shop: &AllInOne, buyers: u32, repetition: u32) {
    let event = shop.api.event(&format!("last-{repetition}"), 1).await;
    let orders = (0..buyers).map(|index| order(Strategy::Raft, "last", index, &[(&event, 1)]));
    // The buyers are the same in each repetition, so the keys must differ.
    let orders = orders.map(|order| buyers::Order {
        idempotency_key: format!("{}-{repetition}", order.idempotency_key),
        ..order
    });

    let stall_watch = testkit::StallWatch::start();
    let records = Crowd::start(&shop.api.shop, orders.collect(), RetryPolicy::UntilFinal).records().await;
    assert_allowed(&records);

    // The test provokes no errors, so only a stall of the test machine justifies a retry.
    assert_retries_are_excused(&records, &[], &stall_watch);
    let sold = records.iter().filter(|record| record.response.is_completed()).count();
    assert_eq!(sold, 1, "repetition {repetition}: {:?}", outcomes(&records));

    let charges = shop.api.charges_by_key(&event).await;
    assert_eq!(charges.values().sum::<i64>(), 1, "repetition {repetition}: {charges:?}");
    let stock = shop.api.shop.event(&event).await.unwrap();
    assert_eq!(stock.available, 0, "repetition {repetition}");
    assert_eq!(stock.held, 0, "repetition {repetition}");
    assert_eq!(stock.sold, 1, "repetition {repetition}");
}
