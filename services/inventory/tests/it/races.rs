//! Many buyers race for few seats, on inventory instances that share one database. A safe strategy sells
//! exactly the capacity. `none` oversells, and so does `process` (an in-process mutex) with two instances.

use futures::future::join_all;
use testkit::{Breakpoint, TestDb};
use ticketing_types::Strategy;

use crate::shop::{SECTION, Shop, cart, count_outcomes};

const CAPACITY: u32 = 20;
const BUYERS: usize = 150;
/// How many buyers get a seat if nothing is oversold.
const WINNERS: usize = CAPACITY as usize;
const LOSERS: usize = BUYERS - WINNERS;

fn rounds() -> usize {
    if testkit::is_thorough() { 3 } else { 1 }
}

testkit::for_each_engine! {
    async fn atomic_and_optimistic_sell_exactly_the_capacity(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::Atomic, Strategy::Optimistic] {
            for round in 0..rounds() {
                let event = format!("e-{strategy}-{round}");
                shop.create_event(&event, CAPACITY).await;

                let replies = shop.burst(&event, BUYERS, strategy).await;
                let counts = count_outcomes(&replies);
                assert_eq!(counts.get("201"), Some(&WINNERS), "{strategy}: {counts:?}");
                assert_eq!(counts.get("409 sold-out"), Some(&LOSERS), "{strategy}: {counts:?}");
                let stock = shop.stock(&event).await;
                stock.assert_consistent();
                assert_eq!(stock.sold, i64::from(CAPACITY), "{strategy}: oversold or undersold");
            }
        }
        shop.close().await;
    }

    async fn a_mutex_is_sufficient_for_one_instance(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        for round in 0..rounds() {
            let event = format!("e-{round}");
            shop.create_event(&event, CAPACITY).await;

            let replies = shop.burst(&event, BUYERS, Strategy::Process).await;
            let counts = count_outcomes(&replies);
            assert_eq!(counts.get("201"), Some(&WINNERS), "{counts:?}");
            let stock = shop.stock(&event).await;
            stock.assert_consistent();
            assert_eq!(stock.sold, i64::from(CAPACITY));
        }
        shop.close().await;
    }

    async fn without_a_lock_the_race_is_real_and_its_damage_is_counted(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::None, Strategy::Process] {
            let event = format!("e-{strategy}");
            shop.create_event(&event, CAPACITY).await;

            // One buyer at each instance reads the same stock, so that at least one write is lost.
            let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;
            let ids = [0, 1].map(|instance| format!("{event}-early-{instance}"));
            let order = cart("ann", &[(&event, 1)]);
            let early_requests = [0, 1]
                .map(|instance| shop.place_paused(&breakpoint, instance, &ids[instance], &order, strategy));
            breakpoint.reached_by(2).await;
            breakpoint.release().await;
            for (id, reply) in ids.iter().zip(join_all(early_requests).await) {
                reply.expect("no panic").is(201);
                shop.confirm(0, id).await.is(200);
            }

            // The other buyers take the seats that still appear to be free.
            let counts = count_outcomes(&shop.burst(&event, BUYERS, strategy).await);
            let hold_count = (ids.len() + counts["201"]) as i64;
            let stock = shop.stock(&event).await;

            // The number of lost updates depends on timing, but every ticket must be counted.
            assert_eq!(stock.sold, hold_count, "{counts:?}");
            assert_eq!(stock.held, 0, "{counts:?}");
            assert_eq!(stock.oversold, hold_count - i64::from(CAPACITY));
            assert!(stock.oversold > 0, "{strategy}");
        }
        shop.close().await;
    }
}
