//! SQLite compares times as text, so new rows must have the format of those that release 0.16 wrote.

use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;
use timestamp::Timestamp;

/// In ascending order, with each length of the fraction.
const OLD_ROWS: [&str; 8] = [
    "2026-03-01T12:00:00+00:00",
    "2026-03-01T12:00:00.000000001+00:00",
    "2026-03-01T12:00:00.000010+00:00",
    "2026-03-01T12:00:00.100+00:00",
    "2026-03-01T12:00:00.100001+00:00",
    "2026-03-01T12:00:00.100001500+00:00",
    "2026-03-01T12:00:00.120+00:00",
    "2026-03-01T12:00:01+00:00",
];

#[tokio::test]
async fn old_and_new_times_compare_correctly_in_sqlite() {
    let mut db = SqliteConnection::connect("sqlite::memory:").await.unwrap();
    for (old_place, old) in OLD_ROWS.into_iter().enumerate() {
        for (new_place, text) in OLD_ROWS.into_iter().enumerate() {
            let new: Timestamp = sqlx::query_scalar("select $1").bind(text).fetch_one(&mut db).await.unwrap();
            assert_eq!(new, text.parse().unwrap());

            let compare = sqlx::query_scalar("select ($1 > $2) - ($1 < $2)").bind(old).bind(new);
            let ordering: i8 = compare.fetch_one(&mut db).await.unwrap();
            assert_eq!(ordering, old_place.cmp(&new_place) as i8, "{old} and {new}");
        }
    }
}
