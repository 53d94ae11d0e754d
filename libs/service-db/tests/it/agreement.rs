//! Tests that an [`Agreement`] survives a server restart: the instance that had pinned its value gets it
//! back, even if a refused instance reconnects first.

use service_db::{Agreement, Proposal};
use testkit::{DEADLINE, eventually};

use crate::support::connect;

#[tokio::test]
#[ignore = "slow"]
async fn a_refused_instance_lets_the_running_one_take_its_lock_again() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let mut running = Agreement::of(&db);
    let mut refused = Agreement::of(&db);
    assert_eq!(running.propose("shop", 1).await.unwrap(), Proposal::Accepted);
    assert_eq!(refused.propose("shop", 2).await.unwrap(), Proposal::Rejected);

    // As in a restart, the server forgets all locks.
    database.end_sessions().await;
    assert_eq!(refused.propose("shop", 2).await.unwrap(), Proposal::Rejected);
    assert_eq!(running.propose("shop", 1).await.unwrap(), Proposal::Accepted);

    // The value can change once its holder is gone.
    drop(running);
    eventually(DEADLINE, "the second instance's proposal to be accepted", async || {
        refused.propose("shop", 2).await.ok().filter(|proposal| *proposal == Proposal::Accepted)
    })
    .await;
}
