//! Checks that tests are isolated from each other: each gets its own databases and ports.

use std::collections::BTreeSet;

use sqlx::migrate::Migrator;

/// Linux assigns the ports from here on to outgoing connections, so they can be taken at any time.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

static NO_MIGRATIONS: Migrator = Migrator { ignore_missing: false, ..Migrator::DEFAULT };

const MIGRATIONS: service_db::Migrations =
    service_db::Migrations { sqlite: &NO_MIGRATIONS, postgres: &NO_MIGRATIONS };

testkit::for_each_engine! {
    async fn every_test_gets_its_own_database(test_db: testkit::TestDb) {
        let other_url = test_db.url_for("other");

        // If both URLs led to the same database, the second `create table` would fail.
        for url in [test_db.url(), other_url.as_str()] {
            let db = service_db::Db::connect(url, MIGRATIONS).await.unwrap();
            let sql = "create table only_here (n bigint)";
            service_db::with_writer!(db, conn => sqlx::query(sql).execute(conn).await.map(|_| ())).unwrap();
            db.close().await;
        }
    }
}

#[test]
fn free_ports_are_different_and_low() {
    let ports = testkit::free_ports(20);

    let unique: BTreeSet<_> = ports.iter().collect();
    assert_eq!(unique.len(), 20);
    assert!(ports.iter().all(|port| *port < FIRST_EPHEMERAL_PORT), "{ports:?}");
}
