//! Tests that a server restart does not hand the database to a rejected shop.

use service_db::{Agreement, Proposal};
use testkit::{DEADLINE, eventually};

use crate::support::connect;

#[thorough::only]
#[tokio::test]
async fn a_refused_instance_lets_the_running_one_take_its_lock_again() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let (mut first, mut second) = (Agreement::of(&db), Agreement::of(&db));
    assert_eq!(first.propose("shop", 1).await.unwrap(), Proposal::Accepted);
    assert_eq!(second.propose("shop", 2).await.unwrap(), Proposal::Refused);

    database.end_sessions().await;
    assert_eq!(second.propose("shop", 2).await.unwrap(), Proposal::Refused);
    assert_eq!(first.propose("shop", 1).await.unwrap(), Proposal::Accepted);

    drop(first);
    eventually(DEADLINE, "the second instance's turn", async || {
        second.propose("shop", 2).await.ok().filter(|proposal| *proposal == Proposal::Accepted)
    })
    .await;
}
