//! Which file a SQLite URL names.

use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _};

use service_db::{Db, sqlite_url, with_reader};

use crate::support::{MIGRATIONS, New, connect, owners, refusal};

#[tokio::test]
async fn a_url_names_its_file_as_it_is_written_up_to_the_query() {
    for (written, file) in [("a%41.db", "a%41.db"), ("a #b.db", "a #b.db"), ("a.db?mode=rwc", "a.db")] {
        let dir = tempfile::tempdir().unwrap();
        let db = connect(&format!("sqlite://{}/{written}", dir.path().display())).await;
        New::of("ana", 1).insert(&db).await.unwrap();
        db.close().await;
        std::fs::rename(dir.path().join(file), dir.path().join("moved.db")).expect(file);
        let moved = connect(&format!("sqlite:{}/moved.db", dir.path().display())).await;
        assert_eq!(owners(&moved).await.len(), 1, "{written}");
    }
}

#[tokio::test]
async fn a_path_that_sqlite_cannot_open_is_refused_with_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let long = format!("sqlite://{0}/{1}/{1}/a.db", dir.path().display(), "x".repeat(255));
    assert!(refusal(&long).await.contains("504 bytes"));
    assert!(refusal("sqlite::memory:").await.contains("must be a file"));
}

#[tokio::test]
async fn a_folder_and_a_file_can_have_each_byte_in_their_names() {
    let every_byte: Vec<u8> = (1..=u8::MAX).filter(|byte| *byte != b'/').collect();
    let special: [&[u8]; 5] = [b"a?path=encoded", b"%41?", b"file:a", b" a\n", b":memory:"];
    for name in every_byte.chunks(32).chain(special).map(OsStr::from_bytes) {
        if cfg!(target_os = "macos") && name.to_str().is_none() {
            testkit::skip_on_this_system("a file system that accepts a name that is not UTF-8");
            continue;
        }
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(name).join(name);
        let db = connect(&sqlite_url(&file)).await;
        New::of("ana", 1).insert(&db).await.unwrap();
        db.ping().await.unwrap();
        db.close().await;
        Db::check(&sqlite_url(&file), MIGRATIONS).await.unwrap();
        assert!(file.is_file() && dir.path().read_dir().unwrap().count() == 1, "{name:?}");
    }
}

#[tokio::test]
async fn a_commit_empties_the_cache_of_the_drive_also_on_macos() {
    let file = testkit::sqlite();
    let db = connect(file.url()).await;
    for (pragma, wanted) in [("pragma synchronous", 2), ("pragma fullfsync", 1)] {
        let value = with_reader!(&db, c => sqlx::query_scalar::<_, i64>(pragma).fetch_one(c).await);
        assert_eq!(value.unwrap(), wanted, "{pragma}");
    }
}
