//! A copy that was made while the shop ran is an older copy, once the shop has renewed its marks.

use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;

use super::*;
use crate::support::program;

async fn connect(shop: &Stopped<'_>, name: &str) -> SqliteConnection {
    SqliteConnection::connect(&format!("sqlite://{}/{name}.db", shop.config.data_dir.display()))
        .await
        .unwrap()
}

/// Returns the number of the latest mark of `owner` in the database `name`.
async fn latest_mark(shop: &Stopped<'_>, name: &str, owner: &str) -> i64 {
    let query = sqlx::query_scalar("select max(number) from database_start where id like $1 || '-%'");
    query.bind(owner).fetch_one(&mut connect(shop, name).await).await.unwrap()
}

/// Waits until `partner` has stored a later mark of `owner` than the database `copy` has.
async fn wait_for_renewal(shop: &Stopped<'_>, owner: &str, partner: &str, copy: &str) {
    let copied = latest_mark(shop, copy, owner).await;
    eventually(DEADLINE, &format!("{partner} to store a new mark of {owner}"), async || {
        (latest_mark(shop, partner, owner).await > copied).then_some(())
    })
    .await;
}

/// Copies the database of a running service to `copy_SERVICE`.
async fn copy_while_running(shop: &Stopped<'_>, service: &str) {
    let copy = format!("vacuum into '{}/copy_{service}.db'", shop.config.data_dir.display());
    execute(&shop.config, service, &copy).await.unwrap();
}

/// Sells through every instance, so that none has its start mark still to add.
async fn start_selling(api: &ApiClient) {
    api.event("gala", 100).await;
    for (index, port) in api.ports().checkout.repeat(2).into_iter().enumerate() {
        let purchase = api.request_on(port, Method::POST, "/v1/purchases").header("idempotency-key", "k");
        send_retrying(purchase.json(&cart(&format!("early-{index}"), "card_ok", &["gala"]))).await.is(201);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_from_before_the_last_sale_does_not_sell() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let shop = Stopped::new(dir.path(), &db);
    let (running, api) = shop.start().await.unwrap();
    start_selling(&api).await;
    for service in SERVICES {
        copy_while_running(&shop, service).await;
    }

    buy(&api, "ana").await;
    for (owner, partner) in
        [("inventory", "checkout"), ("checkout", "billing"), ("billing", "gateway"), ("gateway", "billing")]
    {
        wait_for_renewal(&shop, owner, partner, &format!("copy_{owner}")).await;
    }
    running.stop().await.unwrap();

    shop.back_up("whole").await;
    for service in testkit::sample(SERVICES, if testkit::is_thorough() { 4 } else { 1 }) {
        shop.restore("copy", service).await;
        shop.assert_refuses_because(&format!("the database of {service} is an older copy")).await;
        shop.restore("whole", service).await;
    }
    shop.sell_to("ben").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_backup_without_the_wal_file_does_not_sell() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let shop = Stopped::new(dir.path(), &db);
    let api = ApiClient::at(&shop.config.ports);
    let mut program = program::start(dir.path(), &shop.config.ports).await;
    start_selling(&api).await;

    // After some hundred sales, SQLite does this by itself.
    execute(&shop.config, "checkout", "pragma wal_checkpoint(full)").await.unwrap();
    copy_while_running(&shop, "checkout").await;
    buy(&api, "ana").await;
    wait_for_renewal(&shop, "checkout", "inventory", "copy_checkout").await;
    program.kill().await;

    std::fs::remove_file(dir.path().join("checkout.db-wal")).unwrap();
    shop.assert_refuses_because("the database of checkout is an older copy").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_restore_in_a_running_shop_is_noticed_despite_an_immediate_sale() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let shop = Stopped::new(dir.path(), &db);
    let (running, api) = shop.start().await.unwrap();
    api.event("gala", 100).await;
    // Only one instance of inventory has added its start mark when the copy is made.
    let health = testkit::send(api.request_on(api.ports().checkout[0], Method::GET, "/healthz")).await;
    hold_as(&api, 0, "early", health.header("database-ids").unwrap()).await.is(201);
    copy_while_running(&shop, "inventory").await;
    buy(&api, "ana").await;
    wait_for_renewal(&shop, "inventory", "checkout", "copy_inventory").await;

    let restore = format!(
        "attach '{}/copy_inventory.db' as copy; begin immediate; delete from database_start;
         insert into database_start select * from copy.database_start; commit",
        dir.path().display()
    );
    execute(&shop.config, "inventory", &restore).await.unwrap();
    for buyer in ["ben", "cleo"] {
        testkit::send(api.purchase("k", &cart(buyer, "card_ok", &["gala"]))).await;
    }
    wait_unready(&api, api.ports().box_office, "the database of inventory is an older copy").await;

    running.stop().await.unwrap();
    shop.assert_refuses_because("the database of inventory is an older copy").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_database_that_was_given_up_does_not_sell_although_the_accepted_one_has_sold_nothing() {
    for is_older_copy in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let db = testkit::sqlite();
        let mut shop = Stopped::new(dir.path(), &db);
        shop.sell_to("ana").await;
        shop.back_up("old").await;
        shop.sell_to("ben").await;
        shop.rename("inventory", "given_up").await;
        if is_older_copy {
            shop.restore("old", "inventory").await;
        }
        shop.config.accept.accept_databases = shop.assert_refuses_because("inventory").await;

        let remembered = async || {
            let query = "select id from database_id where service = 'inventory' \
                         union select id from database_start where id like 'inventory-%'";
            let ids = sqlx::query_scalar::<_, String>(query);
            ids.fetch_all(&mut connect(&shop, "checkout").await).await.unwrap()
        };
        let before = remembered().await;
        let (running, _api) = shop.start().await.unwrap();
        eventually(DEADLINE, "checkout to remember the accepted database", async || {
            (remembered().await != before).then_some(())
        })
        .await;
        running.stop().await.unwrap();

        shop.rename("given_up", "inventory").await;
        shop.config.accept.accept_databases = shop.assert_refuses_because("inventory").await;
        shop.sell_to("cleo").await;
    }
}
