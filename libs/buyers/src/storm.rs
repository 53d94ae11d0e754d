//! The retry storm: what real clients do to a shop on a bad network.
//!
//! *Triples* send one purchase three times at the same moment (a double click, a proxy that retries), with
//! one idempotency key. *Lost replies* pay with a card for which the payment gateway charges and then drops
//! the connection. Their first request has a short timeout. They retry with the same key until they know the
//! outcome, and then once more to check that the response stays the same.
//!
//! A correct shop makes one purchase and one charge per key. Every further final response is the stored one,
//! marked `Idempotent-Replayed: true`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::burst::{BuyerTask, FinishedRequest, run_simultaneously, single_request_buyer};
use crate::plan::{REQUESTS_PER_TRIPLE, RETRY_ATTEMPTS_MAX};
use crate::retries::{Attempt, RACING_PAUSE_MAX, retry};
use crate::{Order, Phase, Plan, Progress, PurchaseResponse, Record, Shop, StormPlan};

/// The maximum number of attempts per retrying buyer.
pub const ATTEMPTS_MAX: u32 = RETRY_ATTEMPTS_MAX;
/// The timeout of a "lost reply" buyer's first attempt, before jitter.
const FIRST_TIMEOUT_MS: u64 = 300;
/// The range of the jitter that is added to [`FIRST_TIMEOUT_MS`].
const TIMEOUT_JITTER_MS: u64 = 400;
/// The jitter's increase per buyer. It is coprime with the range, so no value repeats until all are used.
const JITTER_STEP_MS: u64 = 149;

/// Runs the storm. Does nothing if the plan has none.
pub async fn release(shop: &Shop, plan: &Plan, progress: &Progress) -> Vec<Record> {
    let Some(StormPlan { triples, lost_replies }) = plan.storm else {
        return Vec::new();
    };
    progress.enter(Phase::Storm, u64::from(triples * REQUESTS_PER_TRIPLE + lost_replies));

    let mut buyers: Vec<BuyerTask> = Vec::new();
    for index in 0..triples {
        for attempt in 0..REQUESTS_PER_TRIPLE {
            buyers.push(single_request_buyer(shop, plan.triple_order(index), attempt, plan.request_timeout));
        }
    }
    for index in 0..lost_replies {
        buyers.push(lost_reply_buyer(shop, plan, index));
    }
    run_simultaneously(buyers, progress).await
}

/// Returns a buyer who gives up on its first request early, and then retries.
fn lost_reply_buyer(shop: &Shop, plan: &Plan, index: u32) -> BuyerTask {
    // The jitter varies between buyers, but is reproducible from the seed.
    let jitter_ms = plan.seed.wrapping_add(index.into()).wrapping_mul(JITTER_STEP_MS) % TIMEOUT_JITTER_MS;
    let first_timeout = Duration::from_millis(FIRST_TIMEOUT_MS + jitter_ms);
    let retry_timeout = plan.request_timeout;
    let shop = shop.clone();
    let order = plan.lost_reply_order(index);

    Box::new(move |progress| {
        Box::pin(
            async move { retry_until_known(&shop, &order, first_timeout, retry_timeout, &progress).await },
        )
    })
}

/// Sends an order until its response calls for no retry, and then once more to get the replay. Stops after
/// [`ATTEMPTS_MAX`] requests in any case.
async fn retry_until_known(
    shop: &Shop,
    order: &Order,
    first_timeout: Duration,
    retry_timeout: Duration,
    progress: &Progress,
) -> Vec<FinishedRequest> {
    let send = |number| async move {
        let response = shop.buy(order, if number == 0 { first_timeout } else { retry_timeout }).await;
        progress.count_response(&response);
        response
    };
    let mut attempts =
        retry(Duration::MAX, RACING_PAUSE_MAX, |number, _| number + 1 == ATTEMPTS_MAX, send).await;
    if attempts.len() < ATTEMPTS_MAX as usize {
        attempts.push(Attempt::of(send(1)).await);
    }
    (0..)
        .zip(attempts)
        .map(|(number, attempt)| FinishedRequest { order: order.clone(), number, attempt })
        .collect()
}

/// Counts idempotency violations. For each key, these are all final responses after the first that are not
/// replays, and all replays that differ from the original.
pub fn wrong_duplicates(records: &[Record]) -> u64 {
    let mut by_key: BTreeMap<&str, Vec<&PurchaseResponse>> = BTreeMap::new();
    for record in records {
        by_key.entry(&record.idempotency_key).or_default().push(&record.response);
    }
    by_key.values().map(|responses| violations_for_key(responses)).sum()
}

fn violations_for_key(responses: &[&PurchaseResponse]) -> u64 {
    let final_responses = || responses.iter().filter(|response| response.is_final());
    let originals = || final_responses().filter(|response| !response.replayed);
    let replays = || final_responses().filter(|response| response.replayed);

    // If the original response was lost, the replays must still agree with each other.
    let Some(stored) = originals().next().or_else(|| replays().next()) else {
        return 0;
    };
    let extra_originals = originals().count().saturating_sub(1);
    let differing_replays = replays().filter(|replay| !is_same_result(replay, stored)).count();
    (extra_originals + differing_replays) as u64
}

fn is_same_result(a: &PurchaseResponse, b: &PurchaseResponse) -> bool {
    a.status == b.status && a.slug == b.slug && a.purchase_id == b.purchase_id && a.tickets == b.tickets
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the record of a response that is not a replay.
    fn original(key: &str, status: u16, purchase_id: &str) -> Record {
        let body = format!(r#"{{"id":"{purchase_id}"}}"#);
        Record {
            group: "triple",
            index: 0,
            attempt: 0,
            idempotency_key: key.into(),
            items: [].into(),
            sent_ms: 0.0,
            latency_ms: 1.0,
            response: PurchaseResponse::parse(status, false, Some(1), body.as_bytes()),
        }
    }

    fn replay(key: &str, status: u16, purchase_id: &str) -> Record {
        let mut record = original(key, status, purchase_id);
        record.response.replayed = true;
        record
    }

    #[test]
    fn the_stored_response_and_in_progress_are_correct() {
        let mut in_progress = original("k", 409, "p-1");
        in_progress.response.slug = Some("purchase-in-progress".into());
        let records =
            [original("k", 201, "p-1"), in_progress, replay("k", 201, "p-1"), original("k", 503, "x")];
        assert_eq!(wrong_duplicates(&records), 0);
    }

    #[test]
    fn a_second_sale_under_one_key_is_wrong() {
        let records = [original("k", 201, "p-1"), original("k", 201, "p-2"), original("k2", 201, "p-3")];
        assert_eq!(wrong_duplicates(&records), 1);
    }

    #[test]
    fn a_replay_that_differs_is_wrong() {
        let records = [original("k", 201, "p-1"), replay("k", 201, "p-2")];
        assert_eq!(wrong_duplicates(&records), 1);

        let original_lost = [replay("k", 201, "p-1"), replay("k", 402, "p-1")];
        assert_eq!(wrong_duplicates(&original_lost), 1);
    }
}
