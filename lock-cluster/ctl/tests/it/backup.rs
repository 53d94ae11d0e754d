//! `lockctl backup` never overwrites a backup with a higher token, or a file that is not a backup.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use crate::{EXIT_FAILURE, Shell, text};

const EXIT_SUCCESS: i32 = 0;

/// Runs `lockctl backup FILE`, asserts its exit code, and returns its standard error.
async fn back_up(shell: &Shell, file: &Path, expected_code: i32) -> String {
    let output = shell.run(&["backup", file.to_str().expect("UTF-8")]).await;
    assert_eq!(output.status.code(), Some(expected_code), "{}: {output:?}", file.display());
    text(&output.stderr)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_has_lost_its_data_keeps_the_good_backup_until_it_is_restored() {
    let mut shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("backup");
    let read_backup = || fs::read_to_string(&file).expect("the backup");
    assert!(shell.run(&["lock", "a", "--", "true"]).await.status.success());

    // The second run replaces a backup with the same token, which is allowed.
    for _ in 0..2 {
        back_up(&shell, &file, EXIT_SUCCESS).await;
        assert_eq!(read_backup(), r#"{"last_token":1}"#);
    }

    // After data loss, the cluster's token is lower than the backup's.
    shell.cluster.stop_all().await;
    shell.cluster.lose_disk(0);
    shell.cluster.start_all().await;
    let stderr = back_up(&shell, &file, EXIT_FAILURE).await;
    assert_eq!(read_backup(), r#"{"last_token":1}"#);
    assert!(stderr.contains("lockctl restore"), "{stderr}");

    // Once the cluster is restored, the file can be replaced again.
    shell.json(&["restore", file.to_str().expect("UTF-8"), "--token-floor", "50"]).await;
    back_up(&shell, &file, EXIT_SUCCESS).await;
    assert_eq!(read_backup(), r#"{"last_token":50}"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_symbolic_link_stays_and_its_file_gets_the_backup_with_the_same_permissions() {
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name);
    fs::write(path("file"), "").expect("a file");
    fs::set_permissions(path("file"), fs::Permissions::from_mode(0o640)).expect("the file mode is set");
    fs::create_dir(path("sub")).expect("a folder");

    // (the link, its target, the file that must get the backup)
    let cases =
        [("link", "file", "file"), ("sub/chain", "../link", "file"), ("dangling", "sub/new", "sub/new")];
    for (link, target, file) in cases {
        symlink(target, path(link)).expect("a link");
        back_up(&shell, &path(link), EXIT_SUCCESS).await;
        assert!(path(link).is_symlink(), "{link}");
        assert_eq!(fs::read_to_string(path(file)).expect(file), r#"{"last_token":0}"#);
    }
    assert_eq!(path("file").metadata().expect("a file").permissions().mode() & 0o777, 0o640);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_not_a_backup_is_not_replaced() {
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name);
    fs::write(path("notes"), "important").expect("a file");
    std::os::unix::net::UnixListener::bind(path("socket")).expect("a socket");
    symlink("circle", path("circle")).expect("a link");

    let cases =
        [("notes", "is not a backup"), ("socket", "not a regular file"), ("circle", "symbolic links")];
    for (name, expected_error) in cases {
        let stderr = back_up(&shell, &path(name), EXIT_FAILURE).await;
        assert!(stderr.contains(expected_error), "{stderr}");
    }

    // All three are untouched, and no temporary file is left.
    assert_eq!(fs::read_to_string(path("notes")).expect("the file"), "important");
    assert!(!path("socket").is_file());
    assert!(path("circle").is_symlink());
    assert_eq!(dir.path().read_dir().expect("a folder").count(), 3);
}
