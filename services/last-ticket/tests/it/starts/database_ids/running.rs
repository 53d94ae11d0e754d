//! A running instance stops selling when its database is replaced, and never because others restart.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sqlx::{AssertSqlSafe, Connection as _};
use sqlx_postgres::PgConnection;

use super::*;

const REPLACED: &str = "the database of checkout was emptied or replaced while this instance was running";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_does_not_sell_until_its_database_has_its_id_again() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let stopped = Stopped::new(dir.path(), &db);
    let (shop, api) = stopped.start().await.unwrap();
    api.event("gala", 5).await;
    buy(&api, "ana").await;

    let empty = "create table aside as select * from database_id; delete from database_id";
    execute(&stopped.config, "checkout", empty).await.unwrap();
    for port in api.ports().checkout {
        wait_unready(&api, port, REPLACED).await;
    }
    assert_does_not_sell(&api, api.ports().checkout[0]).await;

    execute(&stopped.config, "checkout", "insert into database_id select * from aside").await.unwrap();
    for port in api.ports().checkout {
        wait_ready(DEADLINE, &local_url(port)).await;
    }
    buy(&api, "ben").await;
    shop.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_running_instance_does_not_sell_from_a_recreated_database() {
    let Some(db) = testkit::postgres().await else { return };
    let (server, name) =
        db.url().rsplit_once('/').map(|(server, name)| (server.to_owned(), name.to_owned())).unwrap();
    let mut shop = Deployment::start_with(Topology::Balanced, Some(db), &[]).await;
    let api = shop.api.clone();
    api.event("gala", 5).await;
    buy(&api, "ana").await;

    // The second instance recreates the database, to which the first one then reconnects.
    shop.kill(("checkout", 2)).await;
    let mut admin = PgConnection::connect(&format!("{server}/postgres")).await.unwrap();
    let drop = AssertSqlSafe(format!("drop database {name}_checkout with (force)"));
    sqlx::raw_sql(drop).execute(&mut admin).await.unwrap();
    shop.restart(("checkout", 2)).await;

    let first = api.ports().checkout[0];
    let retry = api.request_on(first, Method::POST, "/v1/purchases").header("idempotency-key", "k");
    testkit::send(retry.json(&cart("ana", "card_ok", &["gala"]))).await.is(503);
    wait_unready(&api, first, "the database was replaced while this instance was running").await;
}

/// Unlike `drop database`, this leaves the instance's connections open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_running_instance_does_not_sell_from_a_recreated_schema() {
    let Some(db) = testkit::postgres().await else { return };
    let mut shop = Deployment::start_with(Topology::Balanced, Some(db), &[]).await;
    let api = shop.api.clone();
    let first = api.ports().checkout[0];
    shop.kill(("checkout", 2)).await;
    api.event("gala", 5).await;
    buy(&api, "ana").await;

    let mut admin = PgConnection::connect(&shop.database("checkout")).await.unwrap();
    sqlx::raw_sql("drop schema public cascade; create schema public").execute(&mut admin).await.unwrap();
    wait_unready(&api, first, REPLACED).await;
    shop.restart(("checkout", 2)).await;

    assert_does_not_sell(&api, first).await;
    wait_unready(&api, api.ports().box_office, "the database was lost or replaced while one was running")
        .await;
    let event = api.get("/v1/events/gala").await.body;
    assert_eq!(event["available"], 4, "{event}");
}

for_each_engine! {
    #[ignore = "slow"]
    async fn a_correct_shop_finds_no_mismatch_when_instances_are_killed_during_sales(db: TestDb) {
        const INSTANCES: [(&str, usize); 7] = [
            ("checkout", 1), ("checkout", 2), ("inventory", 1), ("inventory", 2),
            ("billing", 1), ("billing", 2), ("gateway", 1),
        ];
        let mut shop = Deployment::start_with(Topology::Balanced, Some(db), &[]).await;
        let api = shop.api.clone();
        api.event("gala", 100_000).await;

        let buy_forever = async |client: usize| {
            let port = api.ports().checkout[client % 2];
            for number in 0.. {
                let order = cart(&format!("buyer-{client}-{number}"), "card_ok", &["gala"]);
                let purchase = api.request_on(port, Method::POST, "/v1/purchases").json(&order);
                let purchase = purchase.header("idempotency-key", "k").header("lock-strategy", "atomic");
                for request in [purchase, api.request(Method::GET, "/readyz")] {
                    let Some(Reply { text, .. }) = testkit::try_send(request).await else { continue };
                    assert!(!text.contains("mismatch") && !text.contains("sold twice"), "{text}");
                }
            }
        };
        let restart_at_random = async {
            let mut rng = StdRng::seed_from_u64(1);
            for round in 0..12 {
                let names = Vec::from_iter(INSTANCES.into_iter().filter(|_| rng.random_bool(0.4)));
                for &name in &names {
                    shop.kill(name).await;
                }
                for &name in testkit::sample(&names, names.len()) {
                    shop.restart(name).await;
                }
                let purchase = api.purchase("k", &cart(&format!("round-{round}"), "card_ok", &["gala"]));
                let is_provoked = |reply: &Reply| reply.status != 201 && reply.slug() != "database-mismatch";
                testkit::retry_provoked(purchase, is_provoked).await.is(201);
            }
        };
        tokio::select! {
            _ = futures::future::join_all((0..4).map(buy_forever)) => unreachable!(),
            () = restart_at_random => {}
        }
    }
}
