//! A server that a locking strategy needs fails during a sale. Buyers may get 503 with `Retry-After`, but
//! never a 500. Afterwards the sale continues, and only the Redis strategy may have oversold.

use std::time::Duration;

use testkit::LockServer;
use ticketing_types::Strategy;

use crate::support::client::{assert_audit_passes, cart};
use crate::support::crowd::{assert_allowed, outcomes};
use crate::support::{AllInOne, Crowd, RetryPolicy, order};

const SEATS: u32 = 60;
const BUYERS: u32 = 120;
const SALES_BEFORE_OUTAGE: u64 = 10;
const DOWNTIME: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a burst of buyers, calls `fail` after the first sales, and checks that the event still sells out.
async fn assert_sales_survive(shop: &AllInOne, strategy: Strategy, fail: impl AsyncFnOnce()) {
    let event = shop.api.event(&format!("outage-{strategy}"), SEATS).await;
    let orders = (0..BUYERS).map(|index| {
        let order = order(strategy, "outage", index, &[(&event, 1)]);
        buyers::Order { idempotency_key: format!("{event}-{index}"), ..order }
    });

    let mut crowd = Crowd::start(&shop.api.shop, orders.collect(), RetryPolicy::UntilFinal);
    crowd.wait_for_sales(SALES_BEFORE_OUTAGE).await;
    fail().await;
    let records = crowd.records().await;

    eprintln!("{strategy}: {:?}", outcomes(&records));
    assert_allowed(&records);
    let audit = shop.api.settled_audit(&event).await;
    // Redis gives no guarantee: after it loses its keys, two buyers can hold the lock.
    if strategy.never_oversells() {
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, i64::from(SEATS), "{strategy}");
    }
    assert!(audit.sold >= i64::from(SEATS), "{strategy} did not continue");
}

async fn kill_and_restart(server: &mut LockServer) {
    server.kill().await;
    tokio::time::sleep(DOWNTIME).await;
    server.start_again().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn sales_continue_after_redis_was_flushed_and_etcd_and_consul_were_killed() {
    let servers =
        tokio::join!(LockServer::start("redis"), LockServer::start("etcd"), LockServer::start("consul"));
    let (Some(mut redis), Some(mut etcd), Some(mut consul)) = servers else { return };
    let shop = AllInOne::with_config(|config| {
        config.lock_servers.redis_url = Some(redis.url());
        config.lock_servers.etcd_urls = vec![etcd.url()];
        config.lock_servers.consul_url = Some(consul.url());
    })
    .await;

    assert_sales_survive(&shop, Strategy::Redis, async || redis.flush().await).await;
    assert_sales_survive(&shop, Strategy::Etcd, async || kill_and_restart(&mut etcd).await).await;
    assert_sales_survive(&shop, Strategy::Consul, async || kill_and_restart(&mut consul).await).await;

    // While Redis stays down, its strategy is unavailable.
    let event = shop.api.event("redis-down", SEATS).await;
    redis.kill().await;
    let late_order = order(Strategy::Redis, "late", 0, &[(&event, 1)]);
    let response = shop.api.shop.buy(&late_order, REQUEST_TIMEOUT).await;
    assert_eq!(response.label(), "503 strategy-unavailable");
    assert!(response.is_allowed(), "{response:?}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unconfigured_lock_server_is_reported_as_a_permanent_error() {
    let shop = AllInOne::on_sqlite().await;
    let event = shop.api.event("gala", SEATS).await;

    let purchase = shop.api.purchase("k", &cart("ana", "card_ok", &["gala"]));
    let response = testkit::send_retrying(purchase.header("lock-strategy", "redis")).await;
    let response = response.problem(503, "strategy-unavailable");
    assert_eq!(response.body["permanent"], true);
    assert_eq!(response.header("retry-after"), Some("60"));
    shop.api.assert_untouched(&event).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn sales_continue_after_postgres_was_restarted() {
    let Some(db) = testkit::own_postgres().await else { return };
    let shop = AllInOne::in_database(db).await;
    for strategy in [Strategy::Row, Strategy::Advisory, Strategy::Raft, Strategy::Atomic] {
        assert_sales_survive(&shop, strategy, async || shop.db().restart()).await;
    }
    shop.stop().await;
}
