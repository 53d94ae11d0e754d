//! All instances that run on one database use one lock cluster.

use std::time::Duration;

use guard::{ClientConfig, Guards};
use service_db::Db;
use testkit::{DEADLINE, LockCluster, TestDb, eventually};
use ticketing_types::Strategy;

use crate::stalls::enter_retrying;

/// The longest wait for a lock that the cluster accepts.
const WAIT: Duration = Duration::from_secs(60);

async fn start(cluster: &LockCluster, db: &Db) -> anyhow::Result<Guards> {
    let guards = Guards::new(ClientConfig::new(cluster.urls()));
    guards.require_one_cluster(db, None).await.map(|()| guards)
}

/// Waits until an instance is admitted after a change of the cluster, or of the other instances.
async fn eventually_gets_a_lock(guards: &Guards) {
    let names = ["event/1".to_owned()];
    eventually(DEADLINE, "a lock", async || guards.enter(Strategy::Raft, &names, WAIT).await.ok().map(drop))
        .await;
}

testkit::for_each_engine! {
    async fn an_instance_with_another_cluster_gets_no_lock_until_the_others_have_stopped(database: TestDb) {
        let db = Db::connect(database.url(), ticketing_migrations::BILLING).await.expect("a database");
        let (mut ours, mut other) = tokio::join!(LockCluster::start(1), LockCluster::start(1));
        let first = start(&ours, &db).await.expect("the first instance");
        drop(enter_retrying(&first, Strategy::Raft, &["event/1".to_owned()], WAIT).await.expect("a lock"));

        // A cluster that has lost its data has a new id, and is still the only one.
        ours.stop(0).await;
        ours.lose_disk(0);
        ours.start_all().await;
        let second = eventually(DEADLINE, "a second instance", async || start(&ours, &db).await.ok()).await;
        eventually_gets_a_lock(&second).await;

        other.stop(0).await;
        let stranger = start(&other, &db).await.expect("its cluster is not known yet");
        other.start_all().await;
        let (names, is_cause) = (["event/1".to_owned()], |why: &String| why.contains("another lock cluster"));
        tokio::join!(
            eventually(DEADLINE, "no start", async || Some(start(&other, &db).await.err()?.to_string())
                .filter(is_cause)),
            eventually(DEADLINE, "not ready", async || stranger.clone().ready().await.err().filter(is_cause)),
            eventually(DEADLINE, "no lock", async || {
                Some(stranger.enter(Strategy::Raft, &names, WAIT).await.expect_err("no lock").to_string())
                    .filter(is_cause)
            }),
        );

        tokio::join!(first.close(), second.close());
        eventually_gets_a_lock(&stranger).await;
    }
}
