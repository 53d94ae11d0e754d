//! A stray slash or space in a URL neither creates a second shop nor hides the first one.

use service_db::per_service_url;

use crate::support::{NewAccount, connect, open_error, owners, suggested_sql};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_stray_slash_or_space_leads_to_the_same_data_or_to_a_refusal() {
    let Some(server) = testkit::postgres().await else { return };
    let url = |suffix: &str| per_service_url(&format!("{}{suffix}", server.url()), "billing");
    let assert_has_data = async |url: String| {
        let db = connect(&url).await;
        assert_eq!(owners(&db).await.len(), 1, "{url:?}");
        db.close().await;
    };

    // All spellings lead to the database that the first one creates.
    let db = connect(&url("/")).await;
    NewAccount::new("ana", 1).insert(&db).await.unwrap();
    db.close().await;
    for suffix in ["", " ", "// ", "\u{a0}", "%20", "/?sslmode=disable"] {
        assert_has_data(url(suffix)).await;
    }
    assert_has_data(url("") + "/").await;

    // Rename the database to what version 0.3.0 called it.
    server.administer(&[r#"alter database {db}_billing rename to "{db}/_billing""#]).await;
    assert_has_data(url("/")).await;
    let advice = open_error(&url("")).await;
    server.administer(&[suggested_sql(&advice)]).await;
    assert_has_data(url("")).await;

    // If both databases exist, only the mistyped URL is ambiguous.
    server.administer(&[r#"create database "{db} _billing""#]).await;
    assert!(open_error(&url(" ")).await.contains("has both"));
    assert_has_data(url("")).await;
}
