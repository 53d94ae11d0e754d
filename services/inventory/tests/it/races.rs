//! The race itself, on two instances over one database.

use futures::future::join_all;
use testkit::{Breakpoint, TestDb};
use ticketing_types::Strategy;

use crate::shop::{SECTION, Shop, cart, outcomes};

const CAPACITY: u32 = 20;
const BUYERS: usize = 150;
const ROUNDS: usize = if thorough::enabled!() { 3 } else { 1 };

testkit::for_each_engine! {
    async fn atomic_and_optimistic_sell_exactly_the_capacity(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::Atomic, Strategy::Optimistic] {
            for round in 0..ROUNDS {
                let event = format!("e-{strategy}-{round}");
                shop.event(&event, CAPACITY).await;
                let replies = shop.burst(&event, BUYERS, strategy).await;
                let counts = outcomes(&replies);
                assert_eq!(counts.get("201"), Some(&20), "{strategy}: {counts:?}");
                assert_eq!(counts.get("409 sold-out"), Some(&130), "{strategy}: {counts:?}");
                let stock = shop.stock(&event).await;
                stock.assert_consistent();
                assert_eq!(stock.sold, 20, "{strategy}: oversold or undersold");
            }
        }
        shop.close().await;
    }

    async fn a_mutex_is_sufficient_for_one_instance(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        for round in 0..ROUNDS {
            let event = format!("e-{round}");
            shop.event(&event, CAPACITY).await;
            let replies = shop.burst(&event, BUYERS, Strategy::Process).await;
            let counts = outcomes(&replies);
            assert_eq!(counts.get("201"), Some(&20), "{counts:?}");
            let stock = shop.stock(&event).await;
            stock.assert_consistent();
            assert_eq!(stock.sold, 20);
        }
        shop.close().await;
    }

    async fn without_a_lock_the_race_is_real_and_its_damage_is_counted(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::None, Strategy::Process] {
            let event = format!("e-{strategy}");
            shop.event(&event, CAPACITY).await;
            // One buyer at each instance reads the same stock, so that at least one write is lost.
            let stop = Breakpoint::at(&shop.urls, SECTION).await;
            let ids = [0, 1].map(|at| format!("{event}-early-{at}"));
            let early = [0, 1]
                .map(|at| shop.place_paused(&stop, at, &ids[at], &cart("ann", &[(&event, 1)]), strategy));
            stop.reached_by(2).await;
            stop.release().await;
            for (id, reply) in ids.iter().zip(join_all(early).await) {
                reply.expect("no panic").is(201);
                shop.confirm(0, id).await.is(200);
            }
            let counts = outcomes(&shop.burst(&event, BUYERS, strategy).await);
            let (holds, stock) = (2 + counts["201"] as i64, shop.stock(&event).await);
            // The number of lost updates depends on timing, but every ticket must be counted.
            assert_eq!((stock.sold, stock.held), (holds, 0), "{counts:?}");
            assert_eq!(stock.oversold, holds - i64::from(CAPACITY));
            assert!(stock.oversold > 0, "{strategy}");
        }
        shop.close().await;
    }
}
