//! The only checkout instance is killed during a purchase, and restarted. The kill comes before the purchase
//! is saved, or after one of its steps, before that step's result is saved.

use std::os::unix::process::ExitStatusExt as _;

use reqwest::Method;
use testkit::{Reply, TestDb, for_each_engine, retry_provoked};

use crate::support::client::{assert_audit_passes, cart};
use crate::support::deployment::{Deployment, ProcessName, Topology};

const SIGKILL: i32 = 9;
const CHECKOUT: ProcessName = ("checkout", 1);
/// Checkout's fault points (fault injection hooks), in the order in which a purchase reaches them.
const POINTS: [&str; 5] =
    ["critical-section", "after-hold", "after-authorize", "after-confirm", "after-capture"];

/// Checkout's own worker must not take over a slow purchase, which would then miss its fault point.
const NO_RECOVERY: &[(&str, &str)] =
    &[("STRATEGY", "atomic"), ("RECOVERY_STALE_MS", "500"), ("RECOVERY_EVERY_MS", "60000")];
/// Makes the worker resume an interrupted purchase soon after the restart.
const QUICK_RECOVERY: &[(&str, &str)] =
    &[("STRATEGY", "atomic"), ("RECOVERY_STALE_MS", "500"), ("RECOVERY_EVERY_MS", "50")];

for_each_engine! {
    #[ignore = "slow"]
    async fn killed_after_any_step_the_purchase_is_finished_without_the_client(db: TestDb) {
        let mut shop = Deployment::start_with(Topology::Balanced, Some(db), NO_RECOVERY).await;
        let api = shop.api.clone();
        let event = api.event("gala", 10).await;
        shop.kill(("checkout", 2)).await;

        for (sales, point) in (1..).zip(POINTS) {
            let buy = || {
                let request = api.request_on(api.ports().checkout[0], Method::POST, "/v1/purchases");
                request.header("idempotency-key", "k-1").json(&cart(point, "card_ok", &["gala"]))
            };

            // The fault makes checkout kill itself, so the buyer gets no response.
            let result = buy().header("fault", format!("checkout.{point}=exit")).send().await;
            assert!(result.is_err(), "{point}: {result:?}");
            // Not SIGABRT, for which macOS writes a crash report.
            assert_eq!(shop.wait_for_exit(CHECKOUT).await.signal(), Some(SIGKILL));

            shop.variables = QUICK_RECOVERY;
            shop.restart(CHECKOUT).await;
            if point == "critical-section" {
                // Nothing was written: there is nothing to finish, and the key is free.
                retry_provoked(buy(), is_in_progress).await.is(201);
            }

            // Recovery completes the other purchases without a retry from the buyer.
            let audit = api.settled_audit(&event).await;
            assert_audit_passes(&audit);
            assert_eq!(audit.sold, sales, "{point}");
            assert_eq!(api.charges_by_key(&event).await.values().sum::<i64>(), sales, "{point}");

            let replay = retry_provoked(buy(), |reply| reply.slug() == "purchase-in-progress").await;
            assert_eq!(replay.status, 201, "{point}: {}", replay.text);
            assert!(replay.replayed(), "{point}: {}", replay.text);

            // Turn recovery off again for the next point.
            assert!(shop.terminate(CHECKOUT).await.success());
            shop.variables = NO_RECOVERY;
            shop.restart(CHECKOUT).await;
        }
    }
}

/// Expected with [`QUICK_RECOVERY`], whose worker takes over a purchase after half a second without progress.
fn is_in_progress(reply: &Reply) -> bool {
    reply.status == 202 || reply.slug() == "purchase-in-progress"
}
