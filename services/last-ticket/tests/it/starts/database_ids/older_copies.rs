//! A database from an older backup has the right id, but lacks a mark that its partners remember.

use service_db::{Db, with_writer};
use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;

use super::*;

/// Where a database can come from. Except for `nothing`, each is a backup of all four.
const SOURCES: [&str; 4] = ["older", "newer", "foreign", "nothing"];

/// Makes the backups `older` and `newer`, with a sale before each.
async fn back_up_twice(shop: &Stopped<'_>) {
    for backup in ["older", "newer"] {
        shop.sell_to(backup).await;
        shop.back_up(backup).await;
    }
}

/// Takes each of the [`SERVICES`]' databases from its source.
async fn assemble(shop: &Stopped<'_>, sources: [&str; 4]) {
    for (service, source) in SERVICES.into_iter().zip(sources) {
        match source {
            "nothing" => shop.delete(service).await,
            backup => shop.restore(backup, service).await,
        }
    }
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    #[ignore = "slow"]
    async fn only_four_matching_or_four_empty_databases_sell(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let mut shop = Stopped::new(dir.path(), &db);
        shop.sell_to("foreign").await;
        shop.back_up("foreign").await;
        assemble(&shop, ["nothing"; 4]).await;
        back_up_twice(&shop).await;

        let all = (0..256).map(|case| [0, 2, 4, 6].map(|shift| SOURCES[(case >> shift) & 3]));
        let (matching, mixed): (Vec<_>, Vec<_>) = all.partition(|sources| *sources == [sources[0]; 4]);
        let count = match (testkit::is_thorough(), &shop.config.database_url) {
            (false, _) => 4,
            (true, None) => mixed.len(),
            (true, Some(_)) => 24,
        };
        for (index, sources) in testkit::sample(mixed, count).into_iter().enumerate() {
            assemble(&shop, sources).await;
            let error = shop.start().await.expect_err(&format!("{sources:?} must not sell"));
            let setting = suggested_setting(&error);

            // One error names all that is needed, and one sale makes the setting unnecessary.
            if testkit::is_thorough() && index % 12 == 0 {
                shop.config.accept.accept_databases = vec![setting.to_owned()];
                shop.sell_to("ana").await;
                shop.config.accept.accept_databases.clear();
                shop.sell_to("ben").await;
            }
        }
        for sources in matching {
            assemble(&shop, sources).await;
            shop.sell_to("ana").await;
        }
    }

    async fn an_older_copy_is_named_and_can_be_accepted_once(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let mut shop = Stopped::new(dir.path(), &db);
        back_up_twice(&shop).await;
        let reason = |service, partners| {
            format!("the database of {service} is an older copy without the latest sales of {partners}, so")
        };

        let cases = [
            ("gateway", "billing"),
            ("billing", "checkout and gateway"),
            ("inventory", "checkout"),
            ("checkout", "inventory and billing"),
        ];
        for &(service, partners) in &cases[if testkit::is_thorough() { 0 } else { 2 }..] {
            assemble(&shop, ["newer"; 4]).await;
            shop.restore("older", service).await;
            shop.assert_refuses_because(&reason(service, partners)).await;
        }

        let reason = reason("checkout", "inventory and billing");
        shop.config.accept.accept_databases = shop.assert_refuses_because(&reason).await;
        shop.sell_to("ana").await;
        let accepted = std::mem::take(&mut shop.config.accept.accept_databases);
        shop.sell_to("ben").await;

        // A forgotten setting does not cover the next loss, even with the same copy.
        shop.config.accept.accept_databases = accepted;
        shop.restore("older", "checkout").await;
        shop.assert_refuses_because(&reason).await;
    }

    #[ignore = "slow"]
    async fn a_backup_from_before_the_upgrade_is_an_older_copy(db: TestDb) {
        let (_dir, config) = stored_shop(Release("format-16-v0.15.0"), &db).await;
        let shop = Stopped { config, db: &db };
        shop.back_up("older").await;
        shop.sell_to("ana").await;

        shop.restore("older", "inventory").await;
        shop.assert_refuses_because("the database of inventory is an older copy").await;
        assemble(&shop, ["older"; 4]).await;
        shop.sell_to("ana").await;
    }

    #[ignore = "slow"]
    async fn an_older_checkout_starts_without_its_partners_but_does_not_sell(db: TestDb) {
        let mut shop = Deployment::start_with(Topology::Balanced, Some(db), &[]).await;
        let api = shop.api.clone();
        let checkout_port = api.ports().checkout[0];
        api.event("gala", 5).await;
        buy(&api, "ana").await;

        let partners = [("inventory", 1), ("inventory", 2), ("billing", 1), ("billing", 2)];
        for name in partners.into_iter().chain([("checkout", 1), ("checkout", 2)]) {
            shop.kill(name).await;
        }
        let checkout = Db::connect(&shop.database("checkout"), checkout::MIGRATIONS).await.unwrap();
        for table in ["purchase_of_event", "purchase", "database_start"] {
            let sql = &format!("delete from {table}");
            let delete = || sqlx::AssertSqlSafe(sql.as_str());
            with_writer!(checkout, c => sqlx::query(delete()).execute(c).await.map(drop)).unwrap();
        }
        checkout.close().await;

        shop.restart(("checkout", 1)).await;
        shop.wait_ready(("checkout", 1)).await;
        shop.restart(("inventory", 1)).await;
        let retry = api.request_on(checkout_port, Method::POST, "/v1/purchases");
        let retry = retry.header("idempotency-key", "k");
        testkit::send(retry.json(&cart("ana", "card_ok", &["gala"]))).await.is(503);

        // The instance remembers what a partner has said, even after that partner has stopped.
        wait_unready(&api, api.ports().box_office, "the database of checkout is an older copy").await;
        assert_eq!(api.get("/v1/events/gala").await.body["available"], 4);
        shop.kill(("inventory", 1)).await;
        assert_does_not_sell(&api, checkout_port).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mark_that_another_instance_has_just_added_is_not_lost() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let (shop, api) = Stopped::new(dir.path(), &db).start().await.unwrap();
    api.event("gala", 5).await;
    let health = testkit::send(api.request_on(api.ports().checkout[0], Method::GET, "/healthz")).await;
    let checkout = health.header("database-ids").unwrap();

    let first = hold_as(&api, 0, "a", checkout).await.is(201);
    let mut ids = first.header("database-ids").unwrap().split(',');
    let mark = ids.find(|id| id.starts_with("mark=inventory-")).unwrap();
    hold_as(&api, 1, "b", &format!("{checkout},{mark}")).await.is(201);
    shop.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_marks_are_deleted_and_are_not_lost() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let shop = Stopped::new(dir.path(), &db);
    shop.sell_to("ana").await;

    // Checkout has started many more times, but its purchases have not reached billing.
    let many_starts = "delete from database_start where database_id like 'checkout-%';
        with recursive start (number) as (select 201 union all select number + 1 from start where number < 400)
        insert into database_start select id || '.' || number || '.00000000000a', id, number
        from database_id, start where service = 'checkout'";
    execute(&shop.config, "checkout", many_starts).await.unwrap();
    shop.sell_to("ben").await;

    for (service, count) in [("checkout", 200), ("billing", 1)] {
        let url = format!("sqlite://{}/{service}.db", shop.config.data_dir.display());
        let mut connection = SqliteConnection::connect(&url).await.unwrap();
        let starts = sqlx::query_scalar("select count(*) from database_start where id like 'checkout-%'");
        assert_eq!(starts.fetch_one(&mut connection).await.ok(), Some(count), "{service}");
    }
}
