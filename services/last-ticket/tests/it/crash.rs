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

use crate::support::client::assert_audit_passes;
use crate::support::crowd::{assert_allowed, outcomes};
use crate::support::{ApiClient, Crowd, RetryPolicy, free_ports, order, program};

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
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(50);
/// A full disk leaves nearly all purchases unfinished, and a busy machine finishes only a few each second. A
/// shorter limit would prove nothing here, because the holds are almost [`HOLD_TTL`] old at the restart.
const FULL_DISK_RECOVERY_TIMEOUT: Duration = Duration::from_secs(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_kill_9_the_shop_recovers_by_itself_and_loses_no_sale() {
    service_kit::limits::raise_nofile();
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut program = program::start(dir.path(), &ports).await;
    let event = api.event("crash", CAPACITY).await;
    let orders: Vec<Order> = (0..BUYERS)
        .map(|index| Order { card: card(index), ..order(Strategy::Raft, "crash", index, &[(&event, 1)]) })
        .collect();

    let mut crowd = Crowd::start(&api.shop, orders.clone(), RetryPolicy::Never);
    crowd.wait_for_sales(SALES).await;
    program.kill().await;
    let seen = crowd.records().await;
    eprintln!("killed: {:?}", outcomes(&seen));
    assert!(seen.iter().any(|record| record.answer.is_silent()), "it was killed in the middle");

    let restarted = Instant::now();
    let mut program = program::start(dir.path(), &ports).await;
    eprintln!("ready again after {:?}", restarted.elapsed());
    // From here on, only the audit sends requests.
    let audit = api.settled_audit_within(&event, RECOVERY_TIMEOUT).await;
    eprintln!("in order after {:?}: {:?}", restarted.elapsed(), audit.purchases);
    assert_audit_passes(&audit);
    assert_sales_are_durable(&api, &seen, SALES).await;

    // Buyers who got no response retry with the same key, and get no second ticket.
    let unanswered = seen.iter().filter(|record| record.answer.is_silent());
    let again = unanswered.map(|record| orders[record.index as usize].clone()).collect();
    let retried = Crowd::start(&api.shop, again, RetryPolicy::UntilFinal).records().await;
    assert_allowed(&retried);
    // Seats of declined cards are available again; none is lost.
    let late = (0..CAPACITY).map(|index| order(Strategy::Raft, "late", index, &[(&event, 1)]));
    let late = Crowd::start(&api.shop, late.collect(), RetryPolicy::UntilFinal);
    assert_allowed(&late.records().await);
    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, i64::from(CAPACITY));
    let charges = api.charges_by_key(&event).await;
    assert!(charges.values().all(|&captures| captures <= 1), "{charges:?}");
    assert_sales_are_durable(&api, &[seen, retried].concat(), SALES).await;

    assert!(program.terminate(DEADLINE).await.success());
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_loses_no_sale_and_failed_purchases_can_be_retried() {
    /// Not reduced for the quick run, because a small burst would not fill the disk.
    const BUYERS_TO_FILL: u32 = 200;
    service_kit::limits::raise_nofile();
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut program = program::start_with_file_size_limit(dir.path(), &ports).await;
    let event = api.event("full", BUYERS_TO_FILL).await;
    let orders: Vec<Order> =
        (0..BUYERS_TO_FILL).map(|index| order(Strategy::Atomic, "full", index, &[(&event, 1)])).collect();

    // A burst can fill the disk before it has sold anything, so the first buyers come before it.
    let (mut seen, began) = (Vec::new(), Instant::now());
    for orders in [&orders[..FIRST_SALES], &orders[FIRST_SALES..]] {
        seen.extend(Crowd::start(&api.shop, orders.to_vec(), RetryPolicy::Never).records().await);
    }
    eprintln!("on a full disk: {:?}", outcomes(&seen));
    assert!(seen.iter().any(|record| !record.answer.is_completed()), "the disk was not full");
    program.kill().await;

    let mut program = program::start(dir.path(), &ports).await;
    assert_audit_passes(&api.settled_audit_within(&event, FULL_DISK_RECOVERY_TIMEOUT).await);
    assert_sales_are_durable(&api, &seen, FIRST_SALES as u64).await;
    let mut again = Crowd::start(&api.shop, orders, RetryPolicy::UntilFinal).records().await;
    // On a slow machine, the disk is full for longer than a hold lasts. Such a purchase is rejected, and its
    // buyer begins a new one.
    let expired = again.iter().filter(|record| record.answer.slug.as_deref() == Some("hold-expired"));
    let anew: Vec<_> =
        expired.map(|record| order(Strategy::Atomic, "anew", record.index, &[(&event, 1)])).collect();
    let rejected = anew.len();
    assert!(rejected == 0 || began.elapsed() > HOLD_TTL, "{rejected} holds have expired early");
    again.extend(Crowd::start(&api.shop, anew, RetryPolicy::UntilFinal).records().await);
    assert_allowed(&again);
    let audit = api.settled_audit_within(&event, FULL_DISK_RECOVERY_TIMEOUT).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, i64::from(BUYERS_TO_FILL), "everyone has one ticket: {:?}", outcomes(&again));
    let charges = api.charges_by_key(&event).await;
    let keys_with = |captures| charges.values().filter(|&&count| count == captures).count();
    assert_eq!(keys_with(1), BUYERS_TO_FILL as usize);
    assert_eq!(keys_with(0), rejected);
    assert_eq!(charges.len(), BUYERS_TO_FILL as usize + rejected);
    assert_sales_are_durable(&api, &[seen, again].concat(), BUYERS_TO_FILL.into()).await;
    assert!(program.terminate(DEADLINE).await.success());
}

/// The tests above allow extra time for a busy machine, so this one guards the 30-second recovery guarantee.
/// Configurable delays may use 20 seconds; the rest is for billing's payment lease and the work itself.
#[test]
fn the_default_recovery_delays_fit_within_the_guaranteed_time() {
    let (shop, checkout, billing): (ShopConfig, checkout::Config, billing::Config) =
        (defaults(), defaults(), defaults());
    let waits = shop.session_ttl
        + shop.recovery_stale
        + checkout.recovery_every
        + shop.settle_after
        + billing.settle_every;
    assert!(waits <= Duration::from_secs(20), "{waits:?}");
}

/// Cycles through test cards, so that the crash interrupts payments in every state.
fn card(index: u32) -> Card {
    match index % 8 {
        1 => Card::CardSlow,
        3 => Card::CardLostReply,
        5 => Card::CardFlaky,
        7 => Card::CardDeclined,
        _ => Card::CardOk,
    }
}

async fn assert_sales_are_durable(api: &ApiClient, records: &[Record], sales_min: u64) {
    let kept = api.shop.check_kept(records).await;
    assert!(kept.seen >= sales_min, "{kept:?}");
    assert!(kept.lost.is_empty(), "{kept:?}");
    assert_eq!(kept.unreadable, 0, "{kept:?}");
}
