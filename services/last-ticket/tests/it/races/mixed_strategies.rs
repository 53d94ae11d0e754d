//! Each request chooses its locking strategy. Strategies that never oversell by themselves ("correct" ones)
//! do not oversell when mixed on one event either. Set `MIXED_ROUNDS` for more rounds.

use std::collections::BTreeMap;

use testkit::{LockServer, TestDb};
use ticketing_types::Strategy;

use crate::support::client::assert_audit_passes;
use crate::support::crowd::{CONTENDED, assert_allowed, assert_retries_are_excused, outcomes};
use crate::support::{AllInOne, Crowd, RetryPolicy, order};

const STRATEGIES: [Strategy; 3] = [Strategy::Raft, Strategy::Atomic, Strategy::Optimistic];

/// More seats than the buyers of two strategies want, so the third one must sell some, too.
fn seats() -> u32 {
    buyers() * 7 / 10
}

fn buyers() -> u32 {
    if testkit::is_thorough() { 150 } else { 30 }
}

fn rounds() -> u32 {
    if testkit::is_thorough() { 3 } else { 1 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mixed_strategies_sell_every_seat_once() {
    assert_sells_every_seat_once(AllInOne::on_sqlite().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn mixed_strategies_sell_every_seat_once_on_postgres() {
    if let Some(shop) = AllInOne::on_postgres().await {
        assert_sells_every_seat_once(shop).await;
    }
}

fn strategy_of(buyer: u32) -> Strategy {
    STRATEGIES[buyer as usize % STRATEGIES.len()]
}

async fn assert_sells_every_seat_once(shop: AllInOne) {
    let rounds = std::env::var("MIXED_ROUNDS").map_or(rounds(), |rounds| rounds.parse().unwrap());
    for round in 1..=rounds {
        let event = shop.api.event(&format!("mixed-{round}"), seats()).await;
        let orders = (0..buyers()).map(|index| {
            let order = order(strategy_of(index), "mixed", index, &[(&event, 1)]);
            // Delay the lock-free strategies, or they would finish before the first lock is granted.
            let pause = format!("inventory.critical-section=delay={}ms", 5 * index);
            let fault = (order.strategy != Strategy::Raft).then(|| pause.parse().unwrap());
            buyers::Order { idempotency_key: format!("{event}-{index}"), fault, ..order }
        });

        let watch = testkit::StallWatch::start();
        let records = Crowd::start(&shop.api.shop, orders.collect(), RetryPolicy::UntilFinal).records().await;
        assert_retries_are_excused(&records, &[CONTENDED], &watch);
        assert_allowed(&records);

        // Each strategy must have sold something, or they were not really mixed.
        let mut sales = BTreeMap::new();
        for record in records.iter().filter(|record| record.response.is_completed()) {
            *sales.entry(strategy_of(record.index)).or_insert(0) += 1;
        }
        assert_eq!(
            sales.len(),
            STRATEGIES.len(),
            "round {round}: {:?}, sold under {sales:?}",
            outcomes(&records)
        );

        let audit = shop.api.settled_audit(&event).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, i64::from(seats()), "round {round}");
        assert_eq!(audit.charged, i64::from(seats()), "round {round}");
    }
    shop.stop().await;
}

/// The servers that the correct strategies need besides the lock cluster.
pub(crate) struct LockServers {
    etcd: LockServer,
    consul: LockServer,
}

impl LockServers {
    pub(crate) async fn start() -> Option<Self> {
        let (etcd, consul) = tokio::join!(LockServer::start("etcd"), LockServer::start("consul"));
        Some(Self { etcd: etcd?, consul: consul? })
    }

    /// Starts a shop with these servers. Returns it, and the correct strategies that it offers.
    pub(crate) async fn shop(&self, db: TestDb) -> (AllInOne, Vec<Strategy>) {
        let shop = AllInOne::start(Some(db), |config| {
            config.lock_servers.etcd_urls = vec![self.etcd.url()];
            config.lock_servers.consul_url = Some(self.consul.url());
        })
        .await;

        let offered = shop.api.get("/v1/strategies").await.body["strategies"].take();
        let mut strategies: Vec<Strategy> = serde_json::from_value(offered).unwrap();
        strategies.retain(|strategy| strategy.never_oversells());
        assert!(strategies.len() >= 6, "{strategies:?}");
        (shop, strategies)
    }
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn no_pair_of_correct_strategies_rejects_a_buyer_or_counts_a_stale_token(db: TestDb) {
        let Some(servers) = LockServers::start().await else { return };
        let (shop, strategies) = servers.shop(db).await;
        for (index, &first) in strategies.iter().enumerate() {
            for &second in &strategies[index + 1..] {
                assert_pair_sells_out(&shop, [first, second]).await;
            }
        }
        shop.stop().await;
    }
}

/// Sends 16 buyers for 12 seats, alternating between the two strategies. Only a stall allows a retry.
async fn assert_pair_sells_out(shop: &AllInOne, pair: [Strategy; 2]) {
    let event = shop.api.event(&format!("{}-and-{}", pair[0], pair[1]), 12).await;
    let orders = (0..16).map(|index| buyers::Order {
        idempotency_key: format!("{event}-{index}"),
        // Make the two strategies' critical sections overlap.
        fault: Some("inventory.critical-section=delay=5ms".parse().unwrap()),
        ..order(pair[index as usize % 2], "pair", index, &[(&event, 1)])
    });
    let records =
        Crowd::start(&shop.api.shop, orders.collect(), RetryPolicy::AfterStall).last_records().await;

    let outcomes = outcomes(&records);
    let counts: Vec<_> = outcomes.values().copied().collect();
    assert_eq!(counts, [12, 4], "{event} needs 12 sales and 4 rejections: {outcomes:?}");

    let audit = shop.api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 12, "{event}");
    assert_eq!(audit.stale_tokens_rejected, 0, "{event}");
}
