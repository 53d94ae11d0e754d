//! Tests that all instances on one database must use the same lock cluster. Two clusters could both grant
//! the same lock.

use std::time::Duration;

use guard::{ClientConfig, Guards};
use service_db::Db;
use testkit::{DEADLINE, LockCluster, TestDb, eventually};
use ticketing_types::Strategy;

use crate::stalls::enter_retrying;

/// The longest wait for a lock that the cluster accepts.
const WAIT: Duration = Duration::from_secs(60);

async fn start_instance(cluster: &LockCluster, db: &Db) -> anyhow::Result<Guards> {
    let guards = Guards::new(ClientConfig::new(cluster.urls()));
    guards.require_one_cluster(db, None).await?;
    Ok(guards)
}

/// Waits until an instance is admitted after a change of the cluster, or of the other instances.
async fn eventually_gets_a_lock(guards: &Guards) {
    let names = ["event/1".to_owned()];
    eventually(DEADLINE, "a lock", async || guards.enter(Strategy::Raft, &names, WAIT).await.ok().map(drop))
        .await;
}

/// Waits until `guards` is not ready and gets no lock, and no further instance can start with its `cluster`.
/// Each of the three errors must name the cause.
async fn assert_eventually_rejected(guards: &Guards, cluster: &LockCluster, db: &Db) {
    let names = ["event/1".to_owned()];
    let mentions_cause = |message: &str| message.contains("another lock cluster").then_some(());

    let start_fails = async || {
        let error = start_instance(cluster, db).await.err()?;
        mentions_cause(&error.to_string())
    };
    let readiness_fails = async || {
        let message = guards.clone().ready().await.err()?;
        mentions_cause(&message)
    };
    let lock_fails = async || {
        let error = guards.enter(Strategy::Raft, &names, WAIT).await.expect_err("locking to fail");
        mentions_cause(&error.to_string())
    };
    tokio::join!(
        eventually(DEADLINE, "startup to fail", start_fails),
        eventually(DEADLINE, "the readiness check to fail", readiness_fails),
        eventually(DEADLINE, "locking to fail", lock_fails),
    );
}

testkit::for_each_engine! {
    async fn an_instance_with_another_cluster_gets_no_lock_until_the_others_have_stopped(database: TestDb) {
        let db = Db::connect(database.url(), migrations::BILLING).await.expect("a database");
        let (mut cluster, mut other_cluster) = tokio::join!(LockCluster::start(1), LockCluster::start(1));
        let first = start_instance(&cluster, &db).await.expect("the first instance");
        drop(enter_retrying(&first, Strategy::Raft, &["event/1".to_owned()], WAIT).await.expect("a lock"));

        // A cluster that has lost its data gets a new id. That is accepted, because all instances see it.
        cluster.stop(0).await;
        cluster.lose_disk(0);
        cluster.start_all().await;
        let try_start = async || start_instance(&cluster, &db).await.ok();
        let second = eventually(DEADLINE, "a second instance", try_start).await;
        eventually_gets_a_lock(&second).await;

        // An instance can start while its cluster is down, but is rejected once the cluster id is known.
        other_cluster.stop(0).await;
        let third = start_instance(&other_cluster, &db).await.expect("startup with the cluster down");
        other_cluster.start_all().await;
        assert_eventually_rejected(&third, &other_cluster, &db).await;

        // It is admitted once the instances of the first cluster have stopped.
        tokio::join!(first.close(), second.close());
        eventually_gets_a_lock(&third).await;
    }
}
