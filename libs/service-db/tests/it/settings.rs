//! Tests that the shop's session settings override those from any other source.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use service_db::{Db, with_reader, with_snapshot, with_writer};
use testkit::{DEADLINE, eventually};

use crate::support::{NewAccount, connect, open_error, owners, query_text, run_sql};

/// Each setting's name, the administrator's value, and the value expected in the shop's sessions.
const SETTINGS: [(&str, &str, &str); 14] = [
    ("default_transaction_isolation", "serializable", "read committed"),
    ("synchronous_commit", "off", "on"),
    ("lock_timeout", "1min", "5s"),
    ("statement_timeout", "90s", "0"),
    ("idle_in_transaction_session_timeout", "1h", "2s"),
    ("standard_conforming_strings", "off", "on"),
    ("exit_on_error", "on", "off"),
    ("client_min_messages", "debug1", "warning"),
    ("client_encoding", "LATIN1", "UTF8"),
    ("TimeZone", "Asia/Tokyo", "UTC"),
    ("DateStyle", "German", "ISO, MDY"),
    ("jit", "on", "off"),
    ("plan_cache_mode", "force_custom_plan", "force_generic_plan"),
    // The shop does not rely on this one.
    ("work_mem", "7MB", "7MB"),
];

/// Returns the value of a setting for reads and for writes.
async fn effective_values(db: &Db, name: &str) -> [String; 2] {
    const SQL: &str = "select current_setting($1)";
    let read = with_reader!(db, c => sqlx::query_scalar(SQL).bind(name).fetch_one(c).await);
    let write = with_writer!(db, c => sqlx::query_scalar(SQL).bind(name).fetch_one(c).await);
    [read.unwrap(), write.unwrap()]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_server_the_database_the_role_and_the_url_change_no_setting_that_the_shop_relies_on() {
    let Some(database) = testkit::own_postgres().await else { return };
    database.administer(&["create database {db}"]).await;
    let options = SETTINGS.map(|(name, value, _)| format!("-c {name}={value}")).join(" ");
    let url_with_options =
        format!("{}?options={}", database.url(), utf8_percent_encode(&options, NON_ALPHANUMERIC));

    assert_expected_settings(&url_with_options, "url").await;

    for source in ["database {db}", "role postgres", "system"] {
        let statements = SETTINGS.map(|(name, value, _)| format!("alter {source} set {name} = '{value}'"));
        database.administer(&["alter database {db} reset all", "alter role postgres reset all"]).await;
        database.administer(&statements.each_ref().map(String::as_str)).await;
        database.administer(&["select pg_reload_conf()"]).await;
        let is_set = async || (query_text(database.url(), "show work_mem").await == "7MB").then_some(());
        eventually(DEADLINE, "the new settings", is_set).await;

        assert_expected_settings(database.url(), source).await;
    }
}

/// Connects, and checks all [`SETTINGS`]. `source` says where the administrator's values were set.
async fn assert_expected_settings(url: &str, source: &str) {
    let db = connect(url).await;
    for (name, _, expected) in SETTINGS {
        assert_eq!(effective_values(&db, name).await, [expected; 2], "{name} of the {source}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_allows_custom_plans_and_the_next_read_does_not() {
    const SQL: &str = "select current_setting('plan_cache_mode')";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;

    let in_snapshot: String = with_snapshot!(db, c => sqlx::query_scalar(SQL).fetch_one(c).await).unwrap();
    assert_eq!(in_snapshot, "auto");
    assert_eq!(effective_values(&db, "plan_cache_mode").await, ["force_generic_plan"; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_durable_synchronous_commit_level_is_preserved() {
    let Some(database) = testkit::postgres().await else { return };
    for value in ["local", "remote_apply"] {
        let db = connect(&format!("{}?options=-csynchronous_commit%3D{value}", database.url())).await;
        assert_eq!(effective_values(&db, "synchronous_commit").await, [value; 2]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tables_are_found_after_the_search_path_has_changed() {
    let Some(database) = testkit::postgres().await else { return };
    let running = connect(database.url()).await;
    NewAccount::new("ana", 1).insert(&running).await.unwrap();
    run_sql(database.url(), "create schema other; create schema authorization current_user").await;

    for path in ["\"$user\", public", "other", "other, public", "missing", "''"] {
        database.administer(&[&format!("alter database {{db}} set search_path = {path}")]).await;
        database.end_sessions().await;
        for db in [&running, &connect(database.url()).await] {
            assert_eq!(owners(db).await, [("ana".to_owned(), 1)], "{path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_search_path_chooses_the_schema_of_a_new_shop() {
    const SCHEMAS: &str = "select string_agg(schemaname, ' and ' order by schemaname) from pg_tables \
        where tablename = 'account'";
    let Some(database) = testkit::postgres().await else { return };
    database
        .administer(&["create database {db}", r#"alter database {db} set search_path = "A \ shop""#])
        .await;
    run_sql(database.url(), r#"create schema "A \ shop"; create schema second"#).await;
    NewAccount::new("ana", 1).insert(&connect(database.url()).await).await.unwrap();

    // A URL names another shop in the same database.
    let url_with_path = |path: &str| format!("{}?options=-csearch_path%3D{path}", database.url());
    assert_eq!(owners(&connect(&url_with_path("second")).await).await, []);
    assert_eq!(query_text(database.url(), SCHEMAS).await, r"A \ shop and second");
    assert!(open_error(&url_with_path("missing")).await.contains("search_path"));
}
