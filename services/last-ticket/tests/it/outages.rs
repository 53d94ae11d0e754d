//! A server that a strategy needs fails in the middle of a round. Buyers get 503 with `Retry-After` while it
//! lasts, never a 500. Then the sales continue, and the audit passes.

use std::time::Duration;

use ticketing_types::Strategy;

use crate::support::crowd::{assert_allowed, outcomes};
use crate::support::client::assert_kept;
use crate::support::{AllInOne, Crowd, Manner, order};
use testkit::LockServer;

const SEATS: u32 = 60;
const BUYERS: u32 = 120;
/// The server fails after this many sales.
const SALES: u64 = 10;
const DOWN: Duration = Duration::from_secs(1);

/// Runs a round, and calls `fail` in the middle of it.
async fn sells_on_after(shop: &AllInOne, strategy: Strategy, fail: impl AsyncFnOnce()) {
    let event = shop.door.event(&format!("outage-{strategy}"), SEATS).await;
    let orders = (0..BUYERS).map(|index| {
        let order = order(strategy, "outage", index, &[(&event, 1)]);
        buyers::Order { idempotency_key: format!("{event}-{index}"), ..order }
    });
    let mut crowd = Crowd::release(&shop.door.shop, orders.collect(), Manner::RetryUntilKnown);
    crowd.has_sold(SALES).await;
    fail().await;
    let records = crowd.records().await;
    eprintln!("{strategy}: {:?}", outcomes(&records));
    assert_allowed(&records);
    let audit = shop.door.at_rest(&event).await;
    // Redis promises nothing: without its keys, two buyers can be inside.
    if strategy.never_oversells() {
        assert_kept(&audit);
        assert_eq!(audit.sold, i64::from(SEATS), "{strategy}");
    }
    assert!(audit.sold >= i64::from(SEATS), "{strategy} did not continue");
}

async fn is_down(server: &mut LockServer) {
    server.kill().await;
    tokio::time::sleep(DOWN).await;
    server.start_again().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sales_continue_after_redis_was_flushed_and_etcd_and_consul_were_killed() {
    let servers = ["redis", "etcd", "consul"].map(LockServer::start);
    let [Some(mut redis), Some(mut etcd), Some(mut consul)] = servers_of(servers).await else { return };
    let shop = AllInOne::with(|config| {
        config.rivals.redis_url = Some(redis.url());
        config.rivals.etcd_urls = vec![etcd.url()];
        config.rivals.consul_url = Some(consul.url());
    })
    .await;
    sells_on_after(&shop, Strategy::Redis, async || redis.flush().await).await;
    sells_on_after(&shop, Strategy::Etcd, async || is_down(&mut etcd).await).await;
    sells_on_after(&shop, Strategy::Consul, async || is_down(&mut consul).await).await;
    let event = shop.door.event("redis-down", SEATS).await;
    redis.kill().await;
    let refused = shop.door.shop.buy(&order(Strategy::Redis, "late", 0, &[(&event, 1)]), DOWN * 60).await;
    assert_eq!((refused.label().as_str(), refused.is_allowed()), ("503 strategy-unavailable", true));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_learns_that_no_retry_helps_with_a_server_that_is_not_configured() {
    let shop = AllInOne::on_sqlite().await;
    let event = shop.door.event("gala", SEATS).await;
    let purchase = shop.door.purchase("k", &crate::support::client::cart("ana", "card_ok", &["gala"]));
    let refused = testkit::send_retrying(purchase.header("lock-strategy", "redis")).await;
    let refused = refused.problem(503, "strategy-unavailable");
    assert_eq!(refused.body["permanent"], true);
    assert_eq!(refused.header("retry-after"), Some("60"));
    shop.door.assert_untouched(&event).await;
    shop.stop().await;
}

async fn servers_of<const N: usize>(
    starting: [impl Future<Output = Option<LockServer>>; N],
) -> [Option<LockServer>; N] {
    let servers = futures::future::join_all(starting).await;
    servers.try_into().expect("as many as were started")
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sales_continue_after_postgres_was_restarted() {
    let Some(db) = testkit::own_postgres().await else { return };
    let shop = AllInOne::in_database(db).await;
    for strategy in [Strategy::Row, Strategy::Advisory, Strategy::Raft, Strategy::Atomic] {
        sells_on_after(&shop, strategy, async || shop.db().restart()).await;
    }
    shop.stop().await;
}
