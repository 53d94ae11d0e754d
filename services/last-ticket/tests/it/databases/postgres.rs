//! Runs the oversell, retry storm and last-ticket tests on PostgreSQL, where transactions run in parallel and
//! each instance has a connection pool. Also covers default isolation levels and terminated sessions.

use buyers::StormPlan;
use testkit::{DEADLINE, Program};
use ticketing_types::Strategy;

use crate::races::last_ticket::sells_the_last_ticket_once;
use crate::races::oversell::{assert_oversells, assert_sells_every_seat_once};
use crate::races::retry_storm::{assert_charges_each_click, assert_charges_once};
use crate::support::client::assert_audit_passes;
use crate::support::crowd::outcomes;
use crate::support::{AllInOne, ApiClient, Crowd, RetryPolicy, free_ports, order, program};

const CAPACITY: u32 = 10;

fn buyers() -> u32 {
    if testkit::is_thorough() { 80 } else { 30 }
}

/// Ten buyers who click three times, and ten for whom the payment gateway's response is lost.
const STORM: StormPlan = StormPlan { triples: 10, lost_replies: 10 };
const LAST_TICKET_BUYERS: u32 = 30;

fn last_ticket_rounds() -> u32 {
    if testkit::is_thorough() { 30 } else { 2 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn only_correct_strategies_sell_every_seat_once_on_postgres() {
    let Some(shop) = AllInOne::on_postgres().await else { return };
    for strategy in [Strategy::Raft, Strategy::Atomic, Strategy::Optimistic, Strategy::Serializable] {
        assert_sells_every_seat_once(&shop, strategy, CAPACITY, buyers()).await;
    }
    for strategy in [Strategy::None, Strategy::Process, Strategy::Transaction] {
        assert_oversells(&shop.api, strategy).await;
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_card_is_charged_twice_only_without_a_lock_on_postgres() {
    let Some(shop) = AllInOne::on_postgres().await else { return };
    assert_charges_once(&shop, STORM).await;
    assert_charges_each_click(&shop.api, STORM.triples).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_last_ticket_is_sold_once_on_postgres() {
    let Some(shop) = AllInOne::on_postgres().await else { return };
    sells_the_last_ticket_once(&shop, LAST_TICKET_BUYERS, last_ticket_rounds()).await;
    shop.stop().await;
}

/// Sends as many buyers as there are seats, and checks that each gets a ticket. Only a stall allows a retry.
async fn assert_all_succeed(api: &ApiClient, strategy: Strategy, name: &str, seats: u32) {
    let event = api.event(&format!("{name}-{strategy}"), seats).await;
    let orders = (0..seats).map(|index| buyers::Order {
        idempotency_key: format!("{event}-{index}"),
        ..order(strategy, "buyer", index, &[(&event, 1)])
    });

    let records = Crowd::start(&api.shop, orders.collect(), RetryPolicy::AfterStall).last_records().await;
    // A record has its times and its problem, which names the service that failed.
    assert_eq!(outcomes(&records), [("201".to_owned(), seats as usize)].into(), "{event}: {records:#?}");
    assert_audit_passes(&api.settled_audit(&event).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn each_buyer_gets_a_seat_whatever_the_default_isolation_is() {
    for options in
        [r"-c default_transaction_isolation=repeatable\ read", "--default-transaction-isolation=serializable"]
    {
        let Some(db) = testkit::postgres().await else { return };
        let dir = tempfile::tempdir().unwrap();
        let ports = free_ports();
        let mut command = program::command(dir.path(), &ports);
        command.env("DATABASE_URL", db.url()).env("PGOPTIONS", options);
        let mut shop = Program::spawn("last-ticket", command).unwrap();
        shop.ready(DEADLINE).await;

        for strategy in
            [Strategy::Row, Strategy::Advisory, Strategy::Raft, Strategy::Atomic, Strategy::Optimistic]
        {
            assert_all_succeed(&ApiClient::at(&ports), strategy, "isolation", 30).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn no_purchase_fails_after_the_server_has_ended_all_sessions() {
    let Some(shop) = AllInOne::on_postgres().await else { return };
    for strategy in [Strategy::Row, Strategy::Advisory, Strategy::Raft, Strategy::Atomic] {
        assert_all_succeed(&shop.api, strategy, "before", 4).await;
        shop.db().end_sessions().await;
        // The pool checks no connection that is in steady use, which ends after a pause of 200 ms.
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        assert_all_succeed(&shop.api, strategy, "after", 4).await;
    }
    shop.stop().await;
}
