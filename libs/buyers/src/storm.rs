//! The retry storm: what real clients do to a shop on a bad network.
//!
//! *Triples* send one purchase three times at the same moment (a double click, a proxy that retries), with
//! one idempotency key. *Lost replies* pay with a card for which the payment gateway charges and then drops
//! the connection. They time out, and retry under the same key until they know the outcome, and then once
//! more to see that the response stays the same.
//!
//! A correct shop makes one purchase and one charge per key. Every further response is the stored one, marked
//! `Idempotent-Replayed: true`, or says that the purchase is in progress.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::burst::{Buyer, Sent, all_at_once, once};
use crate::{Answer, Order, Phase, Plan, Progress, Record, Shop, StormPlan};

/// The maximum number of attempts per retrying buyer.
pub const ATTEMPTS_MAX: u32 = 12;
/// The range of the jitter that is added to the first attempt's 300 ms timeout.
const TIMEOUT_JITTER_MS: u64 = 400;

/// Runs the storm. Does nothing if the plan has none.
pub async fn release(shop: &Shop, plan: &Plan, progress: &Progress) -> Vec<Record> {
    let Some(StormPlan { triples, lost_replies }) = plan.storm else {
        return Vec::new();
    };
    progress.enter(Phase::Storm, u64::from(triples * 3 + lost_replies));
    let mut buyers: Vec<Buyer> = Vec::new();
    for index in 0..triples * 3 {
        buyers.push(once(shop, plan.triple_order(index / 3), index % 3, plan.request_timeout));
    }
    for index in 0..lost_replies {
        // Different for each buyer, and the same for the same seed.
        let jitter = plan.seed.wrapping_add(index.into()).wrapping_mul(149) % TIMEOUT_JITTER_MS;
        let shop = shop.clone();
        let order = plan.lost_reply_order(index);
        let plan = plan.clone();
        buyers.push(Box::new(move |progress| {
            let first_timeout = Duration::from_millis(300 + jitter);
            Box::pin(async move {
                retry_until_known(&shop, &order, first_timeout, plan.request_timeout, &progress).await
            })
        }));
    }
    all_at_once(buyers, progress).await
}

async fn retry_until_known(
    shop: &Shop,
    order: &Order,
    first_timeout: Duration,
    timeout: Duration,
    progress: &Progress,
) -> Vec<Sent> {
    let mut requests = Vec::new();
    let mut known = false;
    for attempt in 0..ATTEMPTS_MAX {
        let at = Instant::now();
        let answer = shop.buy(order, if attempt == 0 { first_timeout } else { timeout }).await;
        progress.answered(&answer);
        let pause = answer.retry_pause();
        requests.push(Sent { order: order.clone(), attempt, at, latency: at.elapsed(), answer });
        if known {
            break; // that was the extra request after the final response
        }
        match pause {
            Some(pause) => tokio::time::sleep(pause).await,
            None => known = true,
        }
    }
    requests
}

/// Counts idempotency violations. For each key, these are all final responses after the first that are not
/// replays, and all replays that differ from the original.
pub fn wrong_duplicates(records: &[Record]) -> u64 {
    let mut by_key: BTreeMap<&str, Vec<&Answer>> = BTreeMap::new();
    for record in records {
        by_key.entry(&record.idempotency_key).or_default().push(&record.answer);
    }
    by_key.values().map(|answers| violations_for_key(answers)).sum()
}

fn violations_for_key(answers: &[&Answer]) -> u64 {
    let finals = || answers.iter().filter(|a| a.is_final());
    let originals = finals().filter(|a| !a.replayed).count() as u64;
    // If the original response was lost, the replays must still agree with each other.
    let Some(stored) = finals().find(|a| !a.replayed).or_else(|| finals().next()) else {
        return 0;
    };
    let content = |a: &Answer| (a.status, a.slug.clone(), a.purchase_id.clone(), a.tickets.clone());
    let differing = finals().filter(|a| a.replayed && content(a) != content(stored)).count() as u64;
    originals.saturating_sub(1) + differing
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(key: &str, status: u16, id: &str, replayed: bool) -> Record {
        let body = format!(r#"{{"id":"{id}"}}"#);
        Record {
            group: "triple",
            index: 0,
            attempt: 0,
            idempotency_key: key.into(),
            sent_ms: 0.0,
            latency_ms: 1.0,
            answer: Answer::parse(status, replayed, Some(1), body.as_bytes()),
        }
    }

    #[test]
    fn the_stored_answer_and_in_progress_are_correct() {
        let mut in_progress = record("k", 409, "p-1", false);
        in_progress.answer.slug = Some("purchase-in-progress".into());
        let right = [
            record("k", 201, "p-1", false),
            in_progress,
            record("k", 201, "p-1", true),
            record("k", 503, "x", false),
        ];
        assert_eq!(wrong_duplicates(&right), 0);
    }

    #[test]
    fn a_second_sale_under_one_key_is_wrong() {
        let wrong =
            [record("k", 201, "p-1", false), record("k", 201, "p-2", false), record("k2", 201, "p-3", false)];
        assert_eq!(wrong_duplicates(&wrong), 1);
    }

    #[test]
    fn a_replay_that_differs_is_wrong() {
        let wrong = [record("k", 201, "p-1", false), record("k", 201, "p-2", true)];
        assert_eq!(wrong_duplicates(&wrong), 1);
        let original_lost = [record("k", 201, "p-1", true), record("k", 402, "p-1", true)];
        assert_eq!(wrong_duplicates(&original_lost), 1);
    }
}
