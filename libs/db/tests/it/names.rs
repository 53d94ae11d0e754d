//! A stray slash or space in a URL neither creates a second shop nor hides the first one.

use service_db::per_service_url;

use crate::support::{NewAccount, connect, open_error, owners};

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stray_slash_or_space_leads_to_the_same_data_or_to_a_refusal() {
    let Some(server) = testkit::postgres().await else { return };
    let url = |end: &str| per_service_url(&format!("{}{end}", server.url()), "billing");
    let has_the_data = async |url: String| {
        let db = connect(&url).await;
        assert_eq!(owners(&db).await.len(), 1, "{url:?}");
        db.close().await;
    };
    let db = connect(&url("/")).await;
    NewAccount::of("ana", 1).insert(&db).await.unwrap();
    db.close().await;
    for end in ["", " ", "// ", "\u{a0}", "%20", "/?sslmode=disable"] {
        has_the_data(url(end)).await;
    }
    has_the_data(url("") + "/").await;

    // Rename the database to what version 0.3.0 called it.
    server.administer(&[r#"alter database {db}_billing rename to "{db}/_billing""#]).await;
    has_the_data(url("/")).await;
    let advice = open_error(&url("")).await;
    server.administer(&[advice.split('`').nth(1).expect(&advice)]).await;
    has_the_data(url("")).await;

    server.administer(&[r#"create database "{db} _billing""#]).await;
    assert!(open_error(&url(" ")).await.contains("has both"));
    has_the_data(url("")).await;
}
