//! The whole shop is killed with `kill -9`: in the middle of a burst, and when its disk is full. That
//! can leave unfinished purchases, abandoned seat holds, uncaptured payments and locks of dead sessions. The
//! restarted shop must clean all of them up.

use std::time::{Duration, Instant};

use buyers::{Order, Record};
use last_ticket::ShopConfig;
use service_kit::args::defaults;
use testkit::{DEADLINE, StallWatch};
use ticketing_types::{Card, Strategy};

use crate::support::client::assert_audit_passes;
use crate::support::crowd::{LOCK_UNAVAILABLE, assert_allowed, assert_retries_are_excused, outcomes};
use crate::support::{ApiClient, Crowd, RetryPolicy, free_ports, order, program};

fn capacity() -> u32 {
    if testkit::is_thorough() { 60 } else { 30 }
}

fn buyers() -> u32 {
    if testkit::is_thorough() { 200 } else { 60 }
}

fn sales_before_kill() -> u64 {
    if testkit::is_thorough() { 15 } else { 5 }
}

/// What a buyer can get during an election. On a busy machine, the burst itself can provoke one.
const DURING_ELECTION: [&str; 2] = [LOCK_UNAVAILABLE, "503 outcome-unknown"];
/// What the buyer of a saved purchase gets if an election outlasts the request, and then for a retry.
const DURING_LONG_ELECTION: [&str; 2] = ["202", "409 purchase-in-progress"];
/// Sales that fit on the small disk.
const FIRST_SALES: usize = 3;
/// The shop's default time for which it holds a purchase's seats.
const HOLD_TTL: Duration = Duration::from_secs(60);
/// How long the shop may take to finish everything, not counting machine stalls. Less than [`HOLD_TTL`], so
/// that it cannot just wait for the holds to expire.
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
    let event = api.event("crash", capacity()).await;
    let orders: Vec<Order> = (0..buyers())
        .map(|index| Order { card: card(index), ..order(Strategy::Raft, "crash", index, &[(&event, 1)]) })
        .collect();

    // Kill the shop in the middle of the burst.
    let stall_watch = StallWatch::start();
    let mut crowd = Crowd::start(&api.shop, orders.clone(), RetryPolicy::UntilFinal);
    crowd.wait_for_sales(sales_before_kill()).await;
    // A retry after the kill would look like an interrupted request.
    crowd.stop_retrying();
    program.kill().await;
    let first_attempts = crowd.records().await;
    eprintln!("killed: {:?}", outcomes(&first_attempts));
    let (interrupted, responded): (Vec<_>, Vec<_>) =
        first_attempts.iter().cloned().partition(|record| record.response.is_silent());
    assert!(!interrupted.is_empty(), "the kill interrupts a request");
    let mut provoked = DURING_ELECTION.to_vec();
    if outcomes(&responded).contains_key(LOCK_UNAVAILABLE) {
        provoked.extend(DURING_LONG_ELECTION);
    }
    assert_retries_are_excused(&responded, &provoked, &stall_watch);

    let restarted_at = Instant::now();
    let mut program = program::start(dir.path(), &ports).await;
    eprintln!("ready again after {:?}", restarted_at.elapsed());
    // No buyer retries yet, so the shop must recover by itself.
    let stall_watch = StallWatch::start();
    let ready_at = Instant::now();
    let audit = api.settled_audit_within(&event, DEADLINE).await;
    let recovery_time = ready_at.elapsed().saturating_sub(stall_watch.stalled_for());
    eprintln!("in order after {:?}: {:?}", restarted_at.elapsed(), audit.purchases);
    assert!(recovery_time < RECOVERY_TIMEOUT, "recovery took {recovery_time:?}, not counting stalls");
    assert_audit_passes(&audit);
    assert_sales_are_durable(&api, &first_attempts, sales_before_kill()).await;

    // Buyers who got no response retry with the same key, and get no second ticket.
    let interrupted_orders = interrupted.iter().map(|record| orders[record.index as usize].clone()).collect();
    let retried = Crowd::start(&api.shop, interrupted_orders, RetryPolicy::UntilFinal).records().await;
    assert_allowed(&retried);

    // Seats of declined cards are available again; none is lost.
    let late_orders = (0..capacity()).map(|index| order(Strategy::Raft, "late", index, &[(&event, 1)]));
    let late_buyers = Crowd::start(&api.shop, late_orders.collect(), RetryPolicy::UntilFinal);
    assert_allowed(&late_buyers.records().await);
    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, i64::from(capacity()));
    let charges = api.charges_by_key(&event).await;
    assert!(charges.values().all(|&captures| captures <= 1), "{charges:?}");
    assert_sales_are_durable(&api, &[first_attempts, retried].concat(), sales_before_kill()).await;

    assert!(program.terminate(DEADLINE).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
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

    // A burst can fill the disk before it has sold anything, so a few buyers go first.
    let mut first_attempts = Vec::new();
    let started_at = Instant::now();
    for orders in [&orders[..FIRST_SALES], &orders[FIRST_SALES..]] {
        first_attempts.extend(Crowd::start(&api.shop, orders.to_vec(), RetryPolicy::Never).records().await);
    }
    eprintln!("on a full disk: {:?}", outcomes(&first_attempts));
    assert!(first_attempts.iter().any(|record| !record.response.is_completed()), "the disk was not full");
    program.kill().await;

    // Restart without the size limit, and let every buyer retry.
    let mut program = program::start(dir.path(), &ports).await;
    assert_audit_passes(&api.settled_audit_within(&event, FULL_DISK_RECOVERY_TIMEOUT).await);
    assert_sales_are_durable(&api, &first_attempts, FIRST_SALES as u64).await;
    let mut retried = Crowd::start(&api.shop, orders, RetryPolicy::UntilFinal).records().await;

    // On a slow machine, the disk is full for longer than a hold lasts. Such a purchase is rejected, and its
    // buyer begins a new one.
    let expired = retried.iter().filter(|record| record.response.slug.as_deref() == Some("hold-expired"));
    let new_orders: Vec<_> =
        expired.map(|record| order(Strategy::Atomic, "anew", record.index, &[(&event, 1)])).collect();
    let rejected = new_orders.len();
    assert!(rejected == 0 || started_at.elapsed() > HOLD_TTL, "{rejected} holds have expired early");
    retried.extend(Crowd::start(&api.shop, new_orders, RetryPolicy::UntilFinal).records().await);
    assert_allowed(&retried);

    // Each buyer has one ticket and one charge. The rejected purchases were not charged.
    let audit = api.settled_audit_within(&event, FULL_DISK_RECOVERY_TIMEOUT).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, i64::from(BUYERS_TO_FILL), "everyone has one ticket: {:?}", outcomes(&retried));
    let charges = api.charges_by_key(&event).await;
    let keys_with_captures = |captures| charges.values().filter(|&&count| count == captures).count();
    assert_eq!(keys_with_captures(1), BUYERS_TO_FILL as usize);
    assert_eq!(keys_with_captures(0), rejected);
    assert_eq!(charges.len(), BUYERS_TO_FILL as usize + rejected);
    assert_sales_are_durable(&api, &[first_attempts, retried].concat(), BUYERS_TO_FILL.into()).await;
    assert!(program.terminate(DEADLINE).await.success());
}

/// The tests above allow extra time for a busy machine, so this one guards the 30-second recovery guarantee.
/// Configurable delays may use 20 seconds; the rest is for billing's payment lease and the work itself.
#[test]
fn the_default_recovery_delays_fit_within_the_guaranteed_time() {
    let shop: ShopConfig = defaults();
    let checkout: checkout::Config = defaults();
    let billing: billing::Config = defaults();

    let total_delay = shop.session_ttl
        + shop.recovery_stale
        + checkout.recovery_every
        + shop.settle_after
        + billing.settle_every;
    assert!(total_delay <= Duration::from_secs(20), "{total_delay:?}");
}

/// Cycles through test cards, so that the crash interrupts payments in different states.
fn card(index: u32) -> Card {
    match index % 8 {
        1 => Card::CardSlow,
        3 => Card::CardLostReply,
        5 => Card::CardFlaky,
        7 => Card::CardDeclined,
        _ => Card::CardOk,
    }
}

/// Checks that `records` has at least `sales_min` sales, and that the shop still has each of them.
async fn assert_sales_are_durable(api: &ApiClient, records: &[Record], sales_min: u64) {
    let report = api.shop.check_kept(records).await;
    assert!(report.seen >= sales_min, "{report:?}");
    assert!(report.lost.is_empty(), "{report:?}");
    assert_eq!(report.unreadable, 0, "{report:?}");
}
