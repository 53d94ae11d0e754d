//! The retry storm: buyers who click three times, and buyers whose card loses the processor's reply and who retry. The ledger
//! of the gateway shows what was charged.

use std::collections::BTreeMap;
use std::time::Duration;

use buyers::{Answer, Plan, Progress, Record, RunId, StormPlan, storm};
use ticketing_types::Strategy;

use crate::support::AllInOne;
use crate::support::crowd::outcomes;
use crate::support::door::assert_kept;

const REST_WITHIN: Duration = Duration::from_secs(60);
const STORMS_MAX: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_raft_a_repeat_is_the_stored_answer_and_never_a_second_charge() {
    let suite = AllInOne::on_sqlite().await;
    charges_once(&suite, StormPlan { triples: 20, lost_replies: 20 }).await;
    suite.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_lock_somebody_is_charged_twice() {
    let suite = AllInOne::on_sqlite().await;
    charges_twice(&suite, StormPlan { triples: 20, lost_replies: 20 }).await;
    suite.stop().await;
}

/// With `raft`: one purchase and one charge per key.
pub(crate) async fn charges_once(suite: &AllInOne, size: StormPlan) {
    let plan = plan(Strategy::Raft, size);
    let records = run(suite, &plan).await;
    let event = plan.storm_event_id();
    assert_kept(&suite.door.at_rest(&event, REST_WITHIN).await);

    let charges = suite.door.charges_by_key(&event).await;
    assert_eq!(charges.len() as u32, size.triples + size.lost_replies);
    assert!(charges.values().all(|&captures| captures == 1), "{charges:?}");
    assert_eq!(suite.door.checkout_book(&event).await.purchases.len(), charges.len());

    let mut by_key: BTreeMap<&str, Vec<&Answer>> = BTreeMap::new();
    for record in &records {
        by_key.entry(&record.idempotency_key).or_default().push(&record.answer);
    }
    for (key, answers) in by_key {
        let sold: Vec<_> = answers.iter().filter(|answer| answer.is_completed()).collect();
        assert!(!sold.is_empty(), "{key} never learned of its ticket: {answers:#?}");
        // A buyer who timed out may have missed the first answer.
        assert!(sold.iter().filter(|answer| !answer.replayed).count() <= 1, "{key}: {answers:#?}");
        assert!(sold.iter().all(|answer| answer.tickets == sold[0].tickets), "{key}: {answers:#?}");
        let waits = |answer: &&&Answer| answer.label() == "409 purchase-in-progress" || answer.is_silent();
        let others = answers.iter().filter(|answer| !answer.is_completed());
        assert_eq!(others.filter(|answer| !waits(answer)).count(), 0, "{key}: {answers:#?}");
    }
    assert_eq!(storm::wrong_duplicates(&records), 0);
}

/// With `none`, the clicks of one buyer become several purchases. No reply is lost, so the payment key cannot be the cause.
pub(crate) async fn charges_twice(suite: &AllInOne, size: StormPlan) {
    // No delay helps this race, so a busy machine can miss it in one storm.
    for _ in 0..STORMS_MAX {
        if charges_too_many(suite, size).await > 0 {
            return;
        }
    }
    panic!("no buyer was charged twice in {STORMS_MAX} storms");
}

async fn charges_too_many(suite: &AllInOne, size: StormPlan) -> i64 {
    let plan = Plan { run: RunId::fresh(), ..plan(Strategy::None, StormPlan { lost_replies: 0, ..size }) };
    let records = run(suite, &plan).await;
    let event = plan.storm_event_id();
    let audit = suite.door.at_rest(&event, REST_WITHIN).await;
    let charges = suite.door.charges_by_key(&event).await;
    let too_many: i64 = charges.values().map(|captures| (captures - 1).max(0)).sum();
    eprintln!("none: {too_many} charges too many for {} keys; {:?}", charges.len(), outcomes(&records));
    let purchases = suite.door.checkout_book(&event).await.purchases.len();
    assert_eq!(too_many, (purchases - charges.len()) as i64, "each charge too many is a purchase too many");
    assert_eq!(audit.double_charged, too_many, "the audit reads the same ledger");
    too_many
}

fn plan(strategy: Strategy, size: StormPlan) -> Plan {
    Plan { storm: Some(size), ..Plan::new(RunId::named(strategy.name()), strategy) }
}

async fn run(suite: &AllInOne, plan: &Plan) -> Vec<Record> {
    suite.door.shop.prepare(plan).await.expect("the events are created");
    let records = storm::release(&suite.door.shop, plan, &Progress::default()).await;
    eprintln!("{}: {:?}", plan.strategy, outcomes(&records));
    records
}
