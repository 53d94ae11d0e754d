//! Two instances each of checkout and inventory, on real databases. The tests deliver the headers and run the
//! background work themselves, in a seeded order.

use std::sync::atomic::AtomicU32;

use futures::FutureExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use service_db::interception::{Decide, intercept_writes};
use service_db::with_writer;
use testkit::{TestDb, for_each_engine};

use super::*;
use crate::store;

const SERVICES: [Service; 2] = [Service::Checkout, Service::Inventory];
const CHECKOUT: usize = 0;
const INVENTORY: usize = 1;
/// Each instance, as an index into [`SERVICES`] and its own index.
const INSTANCES: [(usize, usize); 4] = [(CHECKOUT, 0), (CHECKOUT, 1), (INVENTORY, 0), (INVENTORY, 1)];

struct Shop {
    databases: [Db; 2],
    instances: [[Partners; 2]; 2],
    rng: StdRng,
}

fn headers(instance: &Partners) -> HeaderMap {
    let mut headers = HeaderMap::new();
    instance.add_headers(&mut headers);
    headers
}

async fn start(service: usize, db: &Db) -> Partners {
    Partners::new(Cache::open(SERVICES[service], db, Vec::new()).await.unwrap(), "test")
}

/// The calls of `service_kit` for one health check.
async fn check_health(checkout: &Partners, inventory: &Partners) {
    _ = inventory.check(&headers(checkout), false).await;
    _ = checkout.check(&headers(inventory), false).await;
}

/// The calls of `service_kit` for one write.
async fn sell(checkout: &Partners, inventory: &Partners) -> Result<(), Problem> {
    checkout.prepare_write().await?;
    inventory.check(&headers(checkout), true).await?;
    inventory.finish_write();
    checkout.check(&headers(inventory), true).await?;
    checkout.finish_write();
    Ok(())
}

fn seeds() -> std::ops::Range<u64> {
    0..if testkit::is_thorough() { 100 } else { 6 }
}

impl Shop {
    async fn new(db: &TestDb, seed: u64) -> Self {
        let url = |service: usize| db.url_for(SERVICES[service].name());
        let checkout = Db::connect(&url(CHECKOUT), migrations::CHECKOUT).await.unwrap();
        let inventory = Db::connect(&url(INVENTORY), migrations::INVENTORY).await.unwrap();
        let databases = [checkout, inventory];
        let both = async |service| {
            [start(service, &databases[service]).await, start(service, &databases[service]).await]
        };
        let instances = [both(CHECKOUT).await, both(INVENTORY).await];
        let shop = Self { databases, instances, rng: StdRng::seed_from_u64(seed) };
        for checkout in &shop.instances[CHECKOUT] {
            shop.check_inventory(checkout).await;
        }
        shop
    }

    async fn check_inventory(&self, checkout: &Partners) {
        for inventory in &self.instances[INVENTORY] {
            check_health(checkout, inventory).await;
        }
    }

    async fn restart(&mut self, (service, index): (usize, usize)) {
        self.instances[service][index] = start(service, &self.databases[service]).await;
        if service == CHECKOUT {
            self.check_inventory(&self.instances[CHECKOUT][index]).await;
        }
    }

    async fn tick(&self, (service, index): (usize, usize)) {
        let instance = &self.instances[service][index];
        instance.tick().await;
        if service == CHECKOUT {
            self.check_inventory(instance).await;
        }
    }

    async fn run_for(&mut self, seconds: usize) {
        let mut order = INSTANCES;
        order.shuffle(&mut self.rng);
        for &instance in order.iter().cycle().take(order.len() * seconds) {
            self.tick(instance).await;
            for instance in self.instances.as_flattened() {
                instance.process_queue().await;
            }
        }
    }

    async fn sell(&mut self) -> Result<(), Problem> {
        let [checkout, inventory] = self.instances.each_ref().map(|both| &both[self.rng.random_range(0..2)]);
        sell(checkout, inventory).await
    }

    /// Sells, restarts an instance, or runs a part of its background work.
    async fn step(&mut self) -> Result<(), Problem> {
        let instance @ (service, index) = INSTANCES[self.rng.random_range(0..INSTANCES.len())];
        match self.rng.random_range(0..10) {
            0 => self.restart(instance).await,
            1..4 => self.tick(instance).await,
            4..7 => self.instances[service][index].process_queue().await,
            _ => self.sell().await?,
        }
        Ok(())
    }

    async fn execute(&self, service: usize, statements: &[&'static str]) {
        for &sql in statements {
            with_writer!(self.databases[service], c => sqlx::query(sql).execute(c).await.map(drop)).unwrap();
        }
    }

    async fn back_up(&self, service: usize) {
        let copy = "create table backup as select * from database_start";
        self.execute(service, &["drop table if exists backup", copy]).await;
    }

    async fn restore(&self, service: usize) {
        self.execute(
            service,
            &["delete from database_start", "insert into database_start select * from backup"],
        )
        .await;
    }

    /// Leaves empty databases for the next seed.
    async fn reset(self) {
        for service in [CHECKOUT, INVENTORY] {
            self.execute(service, &["delete from database_start", "delete from database_id"]).await;
            self.databases[service].close().await;
        }
    }

    /// Renews a mark of checkout many times while inventory is away, as after sales that billing alone saw.
    async fn renew_alone(&self, count: usize) {
        let checkout = &self.instances[CHECKOUT][0];
        for _ in 0..count {
            checkout.finish_write();
            checkout.tick().await;
        }
    }
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn no_order_of_sales_restarts_and_late_headers_stops_a_correct_shop(db: TestDb) {
        for seed in seeds() {
            let mut shop = Shop::new(&db, seed).await;
            let mut sent = Vec::new();
            for step in 0..150 {
                assert!(shop.step().await.is_ok(), "seed {seed}, step {step}");

                let (service, index) = INSTANCES[shop.rng.random_range(0..INSTANCES.len())];
                sent.push((service, headers(&shop.instances[service][index])));
                let (sender, late) = &sent[shop.rng.random_range(0..sent.len())];
                let checked = shop.instances[1 - sender][index].check(late, false).await;
                assert!(checked.is_ok(), "seed {seed}, step {step}: {checked:?}");
            }
            shop.reset().await;
        }
    }

    async fn the_loss_of_a_sale_from_three_seconds_ago_is_noticed_and_stays_so(db: TestDb) {
        for seed in seeds() {
            let mut shop = Shop::new(&db, seed).await;
            let restored = seed as usize % 2;
            for _ in 0..40 {
                shop.step().await.unwrap();
            }
            shop.back_up(restored).await;
            shop.sell().await.unwrap();
            shop.run_for(3).await;

            // Until its next read, a running instance still sells.
            shop.restore(restored).await;
            for _ in 0..40 {
                _ = shop.step().await;
            }
            shop.run_for(2).await;
            assert!(shop.sell().await.is_err(), "seed {seed}");

            for instance in INSTANCES {
                shop.restart(instance).await;
            }
            assert!(shop.sell().await.is_err(), "seed {seed}, after a restart");
            shop.reset().await;
        }
    }

    async fn a_partner_that_was_away_for_many_renewals_tells_a_lost_mark_from_an_old_one(db: TestDb) {
        let mut shop = Shop::new(&db, 0).await;
        let marks = async |shop: &Shop| store::read(&shop.databases[CHECKOUT]).await.unwrap().marks.len();
        sell(&shop.instances[CHECKOUT][0], &shop.instances[INVENTORY][0]).await.unwrap();
        shop.renew_alone(250).await;
        assert_eq!(marks(&shop).await, 3, "the first and last of the series, and inventory's");
        shop.back_up(CHECKOUT).await;
        shop.sell().await.unwrap();
        shop.run_for(3).await;

        shop.restore(CHECKOUT).await;
        shop.instances[CHECKOUT][0] = start(CHECKOUT, &shop.databases[CHECKOUT]).await;
        shop.renew_alone(250).await;
        shop.run_for(2).await;
        assert!(shop.sell().await.is_err());
    }

    /// The restored copy has the instance's start mark, so only the missing renewal shows the restore.
    async fn an_instance_does_not_continue_its_series_in_an_older_copy(db: TestDb) {
        let shop = Shop::new(&db, 0).await;
        let (checkout, inventory) = (&shop.instances[CHECKOUT][0], &shop.instances[INVENTORY][0]);
        sell(checkout, inventory).await.unwrap();
        shop.back_up(CHECKOUT).await;
        shop.renew_alone(1).await;
        // Checkout never learns that inventory has stored this renewal.
        inventory.check(&headers(checkout), false).await.unwrap();
        inventory.process_queue().await;

        shop.restore(CHECKOUT).await;
        shop.renew_alone(5).await;
        check_health(checkout, inventory).await;
        inventory.process_queue().await;
        checkout.process_queue().await;
        assert!(checkout.may_write().is_err());
    }
}

#[tokio::test]
async fn later_sales_never_wait_and_an_idle_shop_writes_nothing() {
    let db = testkit::sqlite();
    let writes = Arc::new(AtomicU32::new(0));
    let counter = writes.clone();
    let count: Arc<Decide> = Arc::new(move |_| {
        counter.fetch_add(1, SeqCst);
        None
    });
    for service in SERVICES {
        intercept_writes(&db.url_for(service.name()), &count);
    }
    let mut shop = Shop::new(&db, 0).await;
    for index in [0, 1] {
        sell(&shop.instances[CHECKOUT][index], &shop.instances[INVENTORY][index]).await.unwrap();
    }
    shop.run_for(3).await;

    let before_sales = writes.load(SeqCst);
    for _ in 0..100 {
        let instance @ (service, index) = INSTANCES[shop.rng.random_range(0..INSTANCES.len())];
        shop.tick(instance).await;
        shop.sell().now_or_never().expect("the sale has waited").unwrap();
        shop.instances[service][index].process_queue().await;
    }
    shop.run_for(3).await;
    let after_sales = writes.load(SeqCst);
    assert!(after_sales > before_sales);

    shop.run_for(5).await;
    for instance in INSTANCES {
        shop.restart(instance).await;
    }
    shop.run_for(5).await;
    assert_eq!(writes.load(SeqCst), after_sales);
}
