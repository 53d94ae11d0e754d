//! The whole shop is killed with `kill -9`: in the middle of a burst, and when its disk is full. The
//! databases then have purchases in every state, holds without a client, payments that were not captured, and
//! locks of dead sessions. The next start must finish all of them.

use std::time::{Duration, Instant};

use buyers::{Order, Record};
use last_ticket::ShopConfig;
use service_kit::args::defaults;
use testkit::DEADLINE;
use ticketing_types::Strategy;
use ticketing_types::billing::Card;

use crate::support::crowd::{assert_allowed, outcomes};
use crate::support::client::assert_kept;
use crate::support::{Crowd, Door, Manner, free_ports, order, program};

const CAPACITY: u32 = if thorough::enabled!() { 60 } else { 30 };
const BUYERS: u32 = if thorough::enabled!() { 200 } else { 60 };
/// Kill everything after this many sales.
const SALES: u64 = if thorough::enabled!() { 15 } else { 5 };
/// Sales that fit on the small disk.
const FIRST_SALES: usize = 3;
/// How long the shop holds the seats of a purchase.
const HOLD_TTL: Duration = Duration::from_secs(60);
/// How long the shop may take to finish everything. Less than [`HOLD_TTL`], so that it cannot just wait for
/// the holds to expire.
const IN_ORDER_WITHIN: Duration = Duration::from_secs(50);
/// A full disk leaves nearly all purchases unfinished, and a busy machine finishes only a few each second. A
/// shorter limit would prove nothing here, because the holds are almost [`HOLD_TTL`] old at the restart.
const AFTER_FULL_DISK_WITHIN: Duration = Duration::from_secs(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_kill_9_of_everything_the_books_are_in_order_by_themselves() {
    service_kit::limits::raise_nofile();
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let door = Door::at(&ports);
    let mut program = program::start(dir.path(), &ports).await;
    let event = door.event("crash", CAPACITY).await;
    let orders: Vec<Order> = (0..BUYERS)
        .map(|index| Order { card: card(index), ..order(Strategy::Raft, "crash", index, &[(&event, 1)]) })
        .collect();

    let mut crowd = Crowd::release(&door.shop, orders.clone(), Manner::Once);
    crowd.has_sold(SALES).await;
    program.kill().await;
    let seen = crowd.records().await;
    eprintln!("killed: {:?}", outcomes(&seen));
    assert!(seen.iter().any(|record| record.answer.is_silent()), "it was killed in the middle");

    let restarted = Instant::now();
    let mut program = program::start(dir.path(), &ports).await;
    eprintln!("ready again after {:?}", restarted.elapsed());
    // From here on, only the audit sends requests.
    let audit = door.at_rest_within(&event, IN_ORDER_WITHIN).await;
    eprintln!("in order after {:?}: {:?}", restarted.elapsed(), audit.purchases);
    assert_kept(&audit);
    assert_every_sale_stands(&door, &seen, SALES).await;

    // Buyers without an answer retry under the same key, and get no second ticket.
    let unheard = seen.iter().filter(|record| record.answer.is_silent());
    let again = unheard.map(|record| orders[record.index as usize].clone()).collect();
    let told = Crowd::release(&door.shop, again, Manner::RetryUntilKnown).records().await;
    assert_allowed(&told);
    // Seats of declined cards are available again; none is lost.
    let late = (0..CAPACITY).map(|index| order(Strategy::Raft, "late", index, &[(&event, 1)]));
    let late = Crowd::release(&door.shop, late.collect(), Manner::RetryUntilKnown);
    assert_allowed(&late.records().await);
    let audit = door.at_rest(&event).await;
    assert_kept(&audit);
    assert_eq!(audit.sold, i64::from(CAPACITY));
    let charges = door.charges_by_key(&event).await;
    assert!(charges.values().all(|&captures| captures <= 1), "{charges:?}");
    assert_every_sale_stands(&door, &[seen, told].concat(), SALES).await;

    assert!(program.terminate(DEADLINE).await.success());
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_loses_no_sale_and_the_others_can_be_repeated() {
    /// The same in each size of the tests, because the disk has room for the purchases of a small burst.
    const BUYERS_TO_FILL: u32 = 200;
    service_kit::limits::raise_nofile();
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let door = Door::at(&ports);
    let mut program = program::start_without_room(dir.path(), &ports).await;
    let event = door.event("full", BUYERS_TO_FILL).await;
    let orders: Vec<Order> =
        (0..BUYERS_TO_FILL).map(|index| order(Strategy::Atomic, "full", index, &[(&event, 1)])).collect();

    // A burst can fill the disk before it has sold anything, so the first buyers come before it.
    let (mut seen, began) = (Vec::new(), Instant::now());
    for orders in [&orders[..FIRST_SALES], &orders[FIRST_SALES..]] {
        seen.extend(Crowd::release(&door.shop, orders.to_vec(), Manner::Once).records().await);
    }
    eprintln!("on a full disk: {:?}", outcomes(&seen));
    assert!(seen.iter().any(|record| !record.answer.is_completed()), "the disk was not full");
    program.kill().await;

    let mut program = program::start(dir.path(), &ports).await;
    assert_kept(&door.at_rest_within(&event, AFTER_FULL_DISK_WITHIN).await);
    assert_every_sale_stands(&door, &seen, FIRST_SALES as u64).await;
    let mut again = Crowd::release(&door.shop, orders, Manner::RetryUntilKnown).records().await;
    // On a slow machine, the disk is full for longer than a hold lasts. Such a purchase is rejected, and its
    // buyer begins a new one.
    let expired = again.iter().filter(|record| record.answer.slug.as_deref() == Some("hold-expired"));
    let anew: Vec<_> =
        expired.map(|record| order(Strategy::Atomic, "anew", record.index, &[(&event, 1)])).collect();
    let rejected = anew.len();
    assert!(rejected == 0 || began.elapsed() > HOLD_TTL, "{rejected} holds have expired early");
    again.extend(Crowd::release(&door.shop, anew, Manner::RetryUntilKnown).records().await);
    assert_allowed(&again);
    let audit = door.at_rest_within(&event, AFTER_FULL_DISK_WITHIN).await;
    assert_kept(&audit);
    assert_eq!(audit.sold, i64::from(BUYERS_TO_FILL), "everyone has one ticket: {:?}", outcomes(&again));
    let charges = door.charges_by_key(&event).await;
    let keys_with = |captures| charges.values().filter(|&&count| count == captures).count();
    assert_eq!(
        (keys_with(1), keys_with(0), charges.len()),
        (BUYERS_TO_FILL as usize, rejected, BUYERS_TO_FILL as usize + rejected)
    );
    assert_every_sale_stands(&door, &[seen, again].concat(), BUYERS_TO_FILL.into()).await;
    assert!(program.terminate(DEADLINE).await.success());
}

/// The tests above leave time for a busy machine. Of the promised 30 seconds, the waits with a setting may
/// use 20. The rest is for billing's claim of a payment, and for the work.
#[test]
fn the_default_waits_after_a_crash_fit_into_the_promised_time() {
    let (shop, checkout, billing): (ShopConfig, checkout::Config, billing::Config) =
        (defaults(), defaults(), defaults());
    let waits = shop.session_ttl
        + shop.recovery_stale
        + checkout.recovery_every
        + shop.settle_after
        + billing.settle_every;
    assert!(waits <= Duration::from_secs(20), "{waits:?}");
}

/// All test cards, so that the crash finds payments in every state.
fn card(index: u32) -> Card {
    match index % 8 {
        1 => Card::CardSlow,
        3 => Card::CardLostReply,
        5 => Card::CardFlaky,
        7 => Card::CardDeclined,
        _ => Card::CardOk,
    }
}

async fn assert_every_sale_stands(door: &Door, records: &[Record], sales_min: u64) {
    let kept = door.shop.check_kept(records).await;
    assert!(kept.seen >= sales_min, "{kept:?}");
    assert!(kept.lost.is_empty() && kept.unreadable == 0, "{kept:?}");
}
