//! The program is killed at each of its fault points, between a step and its record, and started again.

use reqwest::Method;
use serde_json::Value;
use service_kit::http_client;
use testkit::{Program, TestDb, for_each_engine, send};

use crate::shop::{SOON, order};
use crate::world::World;

fn start(db: &TestDb, world: &World, recovery_every_ms: &str) -> Program {
    let args = [
        ("--listen", "127.0.0.1:0"),
        ("--database-url", db.url()),
        ("--inventory-urls", &world.url),
        ("--billing-urls", &world.url),
        ("--strategy", "atomic"),
        ("--recovery-stale-ms", "500"),
        ("--recovery-every-ms", recovery_every_ms),
    ];
    let args = args.into_iter().flat_map(|(flag, value)| [flag, value]);
    Program::start("checkout", "last-ticket", ["checkout", "--enable-faults"].into_iter().chain(args))
}

fn buying(url: &str, key: &str, order: &Value) -> reqwest::RequestBuilder {
    let request = http_client().request(Method::POST, format!("{url}/v1/purchases"));
    request.header("idempotency-key", key).json(order)
}

for_each_engine! {
    async fn killed_after_any_step_the_purchase_is_finished_without_the_client(db: TestDb) {
        let world = World::with_stock(10).await;
        let points = ["critical-section", "after-hold", "after-authorize", "after-confirm", "after-capture"];
        for (n, point) in points.into_iter().enumerate() {
            // Its own worker must not take over a slow purchase, which would then miss its fault point.
            let mut program = start(&db, &world, "60000");
            let url = program.ready(SOON).await;
            let wish = order(point, 1);
            let fault = format!("checkout.{point}=exit");
            let lost = buying(&url, "k-1", &wish).header("fault", fault).send().await;
            assert!(lost.is_err(), "{point}: {lost:?}");
            // Not SIGABRT, for which macOS writes a crash report.
            assert_eq!(std::os::unix::process::ExitStatusExt::signal(&program.wait(SOON).await), Some(9));

            let mut program = start(&db, &world, "50");
            let url = program.ready(SOON).await;
            if point == "critical-section" {
                // Nothing was written: there is nothing to finish, and the key is free.
                assert_eq!(send(buying(&url, "k-1", &wish)).await.status, 201);
            } else {
                // The purchase is completed without any request.
                testkit::eventually(SOON, "a capture", async || {
                    (world.captures() == n as i64 + 1).then_some(())
                })
                .await;
                let replay = testkit::eventually(SOON, "the answer", async || {
                    let answer = send(buying(&url, "k-1", &wish)).await;
                    (answer.slug() != "purchase-in-progress").then_some(answer)
                })
                .await;
                assert_eq!((replay.status, replay.replayed()), (201, true), "{point}: {}", replay.text);
            }
            let captured = async || (world.captures() == n as i64 + 1).then_some(());
            testkit::eventually(SOON, "a capture", captured).await;
            assert_eq!(world.sold(), n as i64 + 1, "{point}");
            assert!(program.terminate(SOON).await.success());
        }
        world.assert_at_rest();
    }
}
