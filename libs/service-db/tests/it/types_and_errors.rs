//! Tests that both engines round-trip the same Rust types, and that their errors are classified alike.

use futures::future::join_all;
use service_db::{Db, is_retryable, problem, with_reader, with_writer};
use sqlx::types::Json;
use timestamp::Timestamp;
use uuid::Uuid;

use crate::support::{GUARDED_NUMBER_INDEX, MIGRATIONS, NewAccount, PRIMARY_KEY, connect};

/// The columns `account_id`, `guarded`, `opened_at` and `note`.
type Row = (Uuid, bool, Timestamp, Option<Json<Vec<String>>>);

testkit::for_each_engine! {
    async fn uuids_times_booleans_and_json_round_trip(database: testkit::TestDb) {
        let db = connect(database.url()).await;
        for (number, note) in [(0, None), (1, Some(Json(vec!["a".to_owned()])))] {
            let account = NewAccount { note: note.clone(), ..NewAccount::new("ann", number) };
            account.insert(&db).await.unwrap();

            const SQL: &str =
                "select account_id, guarded, opened_at, note from account where account_id = $1";
            let row: Row =
                with_reader!(db, c => sqlx::query_as(SQL).bind(account.id).fetch_one(c).await).unwrap();
            assert_eq!(row, (account.id, true, account.opened_at, note));
        }
    }

    async fn a_violated_unique_index_is_known_by_name(database: testkit::TestDb) {
        let db = connect(database.url()).await;
        let first = NewAccount::new("ann", 1);
        first.insert(&db).await.unwrap();

        let same_number = NewAccount::new("ann", 1).insert(&db).await.unwrap_err();
        assert!(GUARDED_NUMBER_INDEX.violated_by(&same_number), "{same_number}");
        assert!(!PRIMARY_KEY.violated_by(&same_number), "{same_number}");
        assert!(!is_retryable(&same_number), "{same_number}");

        let same_id = NewAccount { number: 2, ..first.clone() }.insert(&db).await.unwrap_err();
        assert!(PRIMARY_KEY.violated_by(&same_id), "{same_id}");
        assert!(!GUARDED_NUMBER_INDEX.violated_by(&same_id), "{same_id}");

        // The index is partial, so it allows an unguarded duplicate.
        NewAccount { guarded: false, ..NewAccount::new("ann", 1) }.insert(&db).await.unwrap();
    }
}

#[tokio::test]
async fn an_unknown_kind_of_url_is_refused_without_its_password() {
    let error = Db::connect("mysql://me:secret@h/x", MIGRATIONS).await.unwrap_err().to_string();
    assert!(error.contains("sqlite:// or postgres://"), "{error}");
    assert!(!error.contains("secret"), "{error}");
}

/// Raises SQLSTATEs from the error classes in appendix A of PostgreSQL's manual, in autocommit statements.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_sqlstate_class_maps_to_its_problem() {
    /// Each problem's slug (the API's error code), and the SQLSTATEs that must map to it.
    const CODES_BY_SLUG: [(&str, &str); 3] = [
        (
            "database-busy",
            "25006 25P03 28000 28P01 3D000 40000 40001 40P01 42501 53000 53100 53200 53300 53400 55006 55P03 \
             57014 57P05 72000",
        ),
        ("outcome-unknown", "08000 08006 08007 08P01 40003 57000 57P01 57P02 57P04 58000 58030 F0000 XX000"),
        (
            "internal",
            "03000 09000 0A000 0B000 0F000 0L000 0P000 0Z000 20000 21000 22012 23514 24000 25001 25P02 26000 \
             27000 2B000 2D000 2F000 34000 38000 39000 3B000 3F000 40002 42P01 44000 54000 55000 HV000 P0001",
        ),
    ];
    let Some(database) = testkit::postgres().await else { return };
    let db = &connect(database.url()).await;
    let cases = CODES_BY_SLUG
        .iter()
        .flat_map(|(expected, codes)| codes.split(' ').map(move |code| (*expected, code)));

    let checks = cases.map(async |(expected, code)| {
        let raise = || sqlx::AssertSqlSafe(format!("do $$ begin raise sqlstate '{code}'; end $$"));
        let error = with_writer!(db, c => sqlx::query(raise()).execute(c).await.map(drop)).unwrap_err();
        let actual = problem(&error).slug.clone();
        (actual != expected).then(|| format!("{code}: {actual}, not {expected}"))
    });
    let mismatches: Vec<_> = join_all(checks).await.into_iter().flatten().collect();

    assert!(mismatches.is_empty(), "{mismatches:?}");
}
