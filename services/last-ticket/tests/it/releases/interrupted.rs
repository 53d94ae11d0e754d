//! A rejected upgrade changes nothing, and an interrupted one resumes.

use std::fs;
use std::path::Path;

use last_ticket::{Shop, ShopConfig};
use lock_node::{Node, NodeConfig};
use testkit::TestDb;
use tokio_util::sync::CancellationToken;

use super::Release;
use super::data::{assert_node_continues, assert_shop_continues, execute, stored_shop};

const FIRST_RELEASE: Release = Release("format-1-v0.1.0");

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn no_store_is_upgraded_if_one_is_from_a_newer_version(db: TestDb) {
        let (dir, config) = stored_shop(Release("format-2-v0.1.0"), &db).await;
        let identity = dir.path().join("lock-node-3/identity");
        let original_identity = fs::read_to_string(&identity).unwrap();
        let log_before = read_files(&dir.path().join("lock-node-1/log"));

        // One member's folder has a future format.
        fs::write(&identity, original_identity.replace("lock-node 4", "lock-node 99")).unwrap();
        assert_start_fails(&config, "lock-node 99").await;
        fs::write(&identity, original_identity).unwrap();

        // The database of checkout, the last service to start, has a future migration.
        let future_migration = "insert into _sqlx_migrations
            select 99, description, installed_on, success, checksum, execution_time from _sqlx_migrations";
        execute(&config, "checkout", future_migration).await.unwrap();
        assert_start_fails(&config, "a newer version").await;

        // Neither attempt upgraded anything: this release had no `fence` table.
        for service in ["billing", "checkout"] {
            execute(&config, service, "select * from fence").await.expect_err("the database is not migrated");
        }
        assert!(read_files(&dir.path().join("lock-node-1/log")) == log_before, "a lock node has started");
    }
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn an_upgrade_resumes_after_a_failed_migration(db: TestDb) {
        let (dir, config) = stored_shop(FIRST_RELEASE, &db).await;
        // Make the migration fail midway: it creates this table after dropping the old ones. The other stores
        // are already converted by then.
        execute(&config, "checkout", "create table purchase_of_event (obstacle text)").await.unwrap();
        assert_start_fails(&config, "migration failed").await;

        execute(&config, "checkout", "drop table purchase_of_event").await.unwrap();
        assert_shop_continues(dir.path(), config).await;
    }
}

#[tokio::test]
async fn a_lock_node_that_was_killed_before_the_commit_of_its_upgrade_begins_again() {
    let dir = FIRST_RELEASE.unpack("lock-node");
    // An upgrade writes its new files to `converted`. Leave them half-written.
    let partial_log = dir.path().join("node/converted/log");
    fs::create_dir_all(&partial_log).unwrap();
    for file in fs::read_dir(dir.path().join("node/log")).unwrap() {
        fs::write(partial_log.join(file.unwrap().file_name()), "half of a record").unwrap();
    }

    assert_node_continues(dir.path()).await;
}

#[tokio::test]
async fn a_lock_node_that_was_killed_after_the_commit_of_its_upgrade_finishes_it() {
    let dir = FIRST_RELEASE.unpack("lock-node");
    let node = dir.path().join("node");

    // Upgrade a second copy, to get the converted files.
    let upgraded_dir = FIRST_RELEASE.unpack("lock-node");
    let upgraded = upgraded_dir.path().join("node");
    Node::start(NodeConfig::alone(&upgraded)).await.unwrap().shutdown().await;

    // Recreate the state at the kill: the new identity file has committed the upgrade and the old log is
    // gone, but the new log is still in `converted`.
    fs::rename(upgraded.join("identity"), node.join("identity")).unwrap();
    fs::rename(upgraded, node.join("converted")).unwrap();
    fs::remove_dir_all(node.join("log")).unwrap();
    assert_node_continues(dir.path()).await;
}

async fn assert_start_fails(config: &ShopConfig, expected: &str) {
    let error = Shop::start(config.clone(), CancellationToken::new()).await.unwrap_err();
    assert!(format!("{error:#}").contains(expected), "{error:#}");
}

fn read_files(dir: &Path) -> Vec<Vec<u8>> {
    fs::read_dir(dir).unwrap().map(|file| fs::read(file.unwrap().path()).unwrap()).collect()
}
