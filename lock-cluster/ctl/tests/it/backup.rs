//! `lockctl backup` never overwrites a backup with a higher token, or a file that is not a backup.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use crate::{Shell, text};

/// Returns the exit code and the error.
async fn back_up(shell: &Shell, file: &Path) -> (Option<i32>, String) {
    let output = shell.run(&["backup", file.to_str().expect("UTF-8")]).await;
    (output.status.code(), text(&output.stderr))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_has_lost_its_data_keeps_the_good_backup_until_it_is_restored() {
    let (mut shell, dir) = (Shell::start().await, tempfile::tempdir().expect("a folder"));
    let file = dir.path().join("b");
    let read = || fs::read_to_string(&file).expect("the backup");
    assert!(shell.run(&["lock", "a", "--", "true"]).await.status.success());
    for _ in 0..2 {
        assert_eq!(back_up(&shell, &file).await.0, Some(0));
        assert_eq!(read(), r#"{"last_token":1}"#);
    }
    shell.cluster.stop_all().await;
    shell.cluster.lose_disk(0);
    shell.cluster.start_all().await;

    let (code, error) = back_up(&shell, &file).await;
    assert_eq!(code, Some(1));
    assert_eq!(read(), r#"{"last_token":1}"#);
    assert!(error.contains("lockctl restore"), "{error}");
    shell.json(&["restore", file.to_str().expect("UTF-8"), "--token-floor", "50"]).await;
    assert_eq!(back_up(&shell, &file).await.0, Some(0));
    assert_eq!(read(), r#"{"last_token":50}"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_symbolic_link_stays_and_its_file_gets_the_backup_with_the_same_permissions() {
    let (shell, dir) = (Shell::start().await, tempfile::tempdir().expect("a folder"));
    let path = |name: &str| dir.path().join(name);
    fs::write(path("f"), "").expect("a file");
    fs::set_permissions(path("f"), fs::Permissions::from_mode(0o640)).expect("its mode");
    fs::create_dir(path("far")).expect("a folder");
    for (link, target, file) in [("l", "f", "f"), ("far/chain", "../l", "f"), ("new", "far/g", "far/g")] {
        symlink(target, path(link)).expect("a link");
        assert_eq!(back_up(&shell, &path(link)).await.0, Some(0));
        assert!(path(link).is_symlink(), "{link}");
        assert_eq!(fs::read_to_string(path(file)).expect(file), r#"{"last_token":0}"#);
    }
    assert_eq!(path("f").metadata().expect("a file").permissions().mode() & 0o777, 0o640);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_not_a_backup_is_not_replaced() {
    let (shell, dir) = (Shell::start().await, tempfile::tempdir().expect("a folder"));
    let path = |name: &str| dir.path().join(name);
    fs::write(path("notes"), "important").expect("a file");
    std::os::unix::net::UnixListener::bind(path("socket")).expect("a socket");
    symlink("circle", path("circle")).expect("a link");
    for (name, why) in
        [("notes", "is not a backup"), ("socket", "not a regular file"), ("circle", "symbolic links")]
    {
        let (code, error) = back_up(&shell, &path(name)).await;
        assert_eq!(code, Some(1), "{error}");
        assert!(error.contains(why), "{error}");
    }
    assert_eq!(fs::read_to_string(path("notes")).expect("the file"), "important");
    assert!(!path("socket").is_file());
    assert!(path("circle").is_symlink());
    assert_eq!(dir.path().read_dir().expect("a folder").count(), 3);
}
