//! Tests which file a SQLite URL names, and what happens if that file disappears or is locked. "The check"
//! is the readiness check, [`Db::ping`].

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt as _, path::Path, time::Duration};

use service_db::{Db, is_retryable, sqlite_url, with_reader};
use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;
use testkit::{DEADLINE, eventually};

use crate::support::{MIGRATIONS, NewAccount, connect, open_error, owners};

#[tokio::test]
async fn a_url_names_its_file_as_it_is_written_up_to_the_query() {
    let cases = [("a%41.db", "a%41.db"), ("a #b.db", "a #b.db"), ("a.db?mode=rwc", "a.db")];
    for (url_path, file) in cases {
        let dir = tempfile::tempdir().unwrap();
        let db = connect(&format!("sqlite://{}/{url_path}", dir.path().display())).await;
        NewAccount::new("ana", 1).insert(&db).await.unwrap();
        db.close().await;

        // The data moves with the expected file, so it was stored there.
        fs::rename(dir.path().join(file), dir.path().join("moved.db")).expect(file);
        let moved = connect(&format!("sqlite:{}/moved.db", dir.path().display())).await;
        assert_eq!(owners(&moved).await.len(), 1, "{url_path}");
    }
}

#[tokio::test]
async fn a_path_that_sqlite_cannot_open_is_refused_with_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let long_url = format!("sqlite://{0}/{1}/{1}/a.db", dir.path().display(), "x".repeat(255));
    assert!(open_error(&long_url).await.contains("504 bytes"));
    assert!(open_error("sqlite::memory:").await.contains("must be a file"));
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
        NewAccount::new("ana", 1).insert(&db).await.unwrap();
        db.ping().await.unwrap();
        db.close().await;

        Db::check(&sqlite_url(&file), MIGRATIONS).await.unwrap();
        assert!(file.is_file(), "{name:?}");
        assert_eq!(dir.path().read_dir().unwrap().count(), 1, "{name:?}");
    }
}

#[tokio::test]
async fn a_commit_flushes_the_drive_cache_even_on_macos() {
    const FULL: i64 = 2;
    const ON: i64 = 1;
    let file = testkit::sqlite();
    let db = connect(file.url()).await;
    for (pragma, expected) in [("pragma synchronous", FULL), ("pragma fullfsync", ON)] {
        let value = with_reader!(&db, c => sqlx::query_scalar::<_, i64>(pragma).fetch_one(c).await);
        assert_eq!(value.unwrap(), expected, "{pragma}");
    }
}

#[tokio::test]
async fn after_a_file_is_deleted_or_replaced_no_write_is_acknowledged_and_the_check_says_why() {
    fn replace(folder: &Path) {
        fs::write(folder.join("other"), "").unwrap();
        fs::rename(folder.join("other"), folder.join("a.db")).unwrap();
    }

    // Columns: what happens to the folder, and a substring of the expected error.
    let cases: [(fn(&Path), _); 6] = [
        (|folder| fs::remove_dir_all(folder).unwrap(), "a.db was deleted"),
        (|folder| fs::rename(folder, folder.with_extension("old")).unwrap(), "a.db was deleted or moved"),
        (|folder| fs::remove_file(folder.join("a.db")).unwrap(), "a.db was deleted"),
        (|folder| fs::remove_file(folder.join("a.db-wal")).unwrap(), "a.db-wal was deleted"),
        (
            |folder| fs::remove_file(folder.join("a.db-shm")).unwrap(),
            "a.db-shm was deleted or moved while the service was running, so another",
        ),
        (replace, "a.db was replaced"),
    ];
    for (damage, expected_error) in cases {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("data");
        let db = connect(&sqlite_url(&folder.join("a.db"))).await;
        NewAccount::new("ana", 1).insert(&db).await.unwrap();

        damage(&folder);

        let error = eventually(DEADLINE, expected_error, async || db.ping().await.err()).await;
        assert!(error.to_string().contains(expected_error), "{error}");
        let write_error = NewAccount::new("ben", 1).insert(&db).await.unwrap_err();
        assert!(is_retryable(&write_error), "nothing was written: {write_error}");
        db.write(async |tx| Ok(tx.commit(()))).await.unwrap_err();
        db.close().await;
    }
}

#[tokio::test]
async fn a_folder_that_is_moved_back_works_again_and_other_files_in_it_do_not_matter() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("data");
    let moved_folder = dir.path().join("away");
    let db = connect(&sqlite_url(&folder.join("a.db"))).await;
    NewAccount::new("ana", 1).insert(&db).await.unwrap();

    fs::rename(&folder, &moved_folder).unwrap();
    eventually(DEADLINE, "the check to fail", async || db.ping().await.err()).await;
    fs::rename(&moved_folder, &folder).unwrap();

    // Unrelated changes: empty files such as the migration lock disappear, and a new file appears.
    let is_empty = |file: &fs::DirEntry| file.metadata().unwrap().len() == 0;
    for file in fs::read_dir(&folder).unwrap().map(Result::unwrap).filter(is_empty) {
        fs::remove_file(file.path()).unwrap();
    }
    fs::write(folder.join("a.db.tmp"), "").unwrap();
    eventually(DEADLINE, "the check to pass", async || db.ping().await.ok()).await;
    NewAccount::new("ben", 1).insert(&db).await.unwrap();
    assert_eq!(owners(&db).await.len(), 2);
}

#[tokio::test]
async fn closed_connections_and_a_symlink_are_not_mistaken_for_a_lost_file() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("real.db"), "").unwrap();
    std::os::unix::fs::symlink("real.db", dir.path().join("a.db")).unwrap();
    let db = connect(&sqlite_url(&dir.path().join("a.db"))).await;
    NewAccount::new("ana", 1).insert(&db).await.unwrap();

    // A failed read closes its connection. The readiness check must keep passing meanwhile.
    let ping_failure = testkit::found_within(Duration::from_millis(300), async || {
        with_reader!(&db, c => sqlx::query("wrong").execute(c).await.map(drop)).unwrap_err();
        NewAccount::new("ana", 1).insert(&db).await.unwrap_err();
        db.ping().await.err()
    });
    assert!(ping_failure.await.is_none());
}

#[tokio::test]
async fn while_another_process_holds_the_write_lock_a_failed_write_fails_the_check() {
    let file = testkit::sqlite();
    let db = connect(file.url()).await;
    let mut other_process = SqliteConnection::connect(file.url()).await.unwrap();
    sqlx::query("begin immediate").execute(&mut other_process).await.unwrap();

    // The write times out on the lock. The readiness check must fail while the write is still retrying.
    let ana = NewAccount::new("ana", 1);
    let failed_ping = eventually(DEADLINE, "the check to fail", async || db.ping().await.err());
    let error = tokio::select! {
        error = failed_ping => error,
        written = ana.insert(&db) => panic!("the check has passed until the write ended: {written:?}"),
    };
    assert!(error.to_string().contains("another process holds the write lock"), "{error}");

    other_process.close().await.unwrap();
    eventually(DEADLINE, "the check to pass", async || db.ping().await.ok()).await;
}
