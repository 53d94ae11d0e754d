//! The only checkout is killed at each of its fault points, between a step and its record, and started again.

use std::os::unix::process::ExitStatusExt as _;

use reqwest::Method;
use testkit::{Reply, TestDb, for_each_engine, retry_provoked};

use crate::support::client::{assert_kept, cart};
use crate::support::deployment::{Name, Programs, Wiring};

const CHECKOUT: Name = ("checkout", 1);
const POINTS: [&str; 5] =
    ["critical-section", "after-hold", "after-authorize", "after-confirm", "after-capture"];

/// Checkout's own worker must not take over a slow purchase, which would then miss its fault point.
const NO_RECOVERY: &[(&str, &str)] =
    &[("STRATEGY", "atomic"), ("RECOVERY_STALE_MS", "500"), ("RECOVERY_EVERY_MS", "60000")];
const QUICK_RECOVERY: &[(&str, &str)] =
    &[("STRATEGY", "atomic"), ("RECOVERY_STALE_MS", "500"), ("RECOVERY_EVERY_MS", "50")];

for_each_engine! {
    #[thorough::only]
    async fn killed_after_any_step_the_purchase_is_finished_without_the_client(db: TestDb) {
        let mut shop = Programs::start_with(Wiring::Any, Some(db), NO_RECOVERY).await;
        let (door, event) = (shop.door.clone(), shop.door.event("gala", 10).await);
        shop.kill(("checkout", 2)).await;
        for (sales, point) in (1..).zip(POINTS) {
            let buy = || {
                let request = door.request_on(door.ports().checkout[0], Method::POST, "/v1/purchases");
                request.header("idempotency-key", "k-1").json(&cart(point, "card_ok", &["gala"]))
            };
            let lost = buy().header("fault", format!("checkout.{point}=exit")).send().await;
            assert!(lost.is_err(), "{point}: {lost:?}");
            // Not SIGABRT, for which macOS writes a crash report.
            assert_eq!(shop.end_of(CHECKOUT).await.signal(), Some(9));

            shop.variables = QUICK_RECOVERY;
            shop.restart(CHECKOUT).await;
            if point == "critical-section" {
                // Nothing was written: there is nothing to finish, and the key is free.
                retry_provoked(buy(), is_in_progress).await.is(201);
            }
            // The other purchases are completed without any request of their buyers.
            let audit = door.at_rest(&event).await;
            assert_kept(&audit);
            assert_eq!(audit.sold, sales, "{point}");
            assert_eq!(door.charges_by_key(&event).await.values().sum::<i64>(), sales, "{point}");
            let replay = retry_provoked(buy(), |answer| answer.slug() == "purchase-in-progress").await;
            assert_eq!((replay.status, replay.replayed()), (201, true), "{point}: {}", replay.text);

            assert!(shop.terminate(CHECKOUT).await.success());
            shop.variables = NO_RECOVERY;
            shop.restart(CHECKOUT).await;
        }
    }
}

/// The quick recovery provokes this: it takes a purchase away from a request that needs half a second.
fn is_in_progress(reply: &Reply) -> bool {
    reply.status == 202 || reply.slug() == "purchase-in-progress"
}
