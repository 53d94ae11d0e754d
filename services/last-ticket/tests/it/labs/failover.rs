//! The second half of lab 4, which compares a Redis lock with the Raft lock during a failover. It starts real
//! Redis servers.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use tempfile::{TempDir, tempdir};
use testkit::{DEADLINE, eventually};

use super::{collapse_whitespace, lab_command};
use crate::support::AllInOne;

/// Returns a `PATH` folder with a `redis-server` wrapper, which appends its PID to `ids` and execs the real
/// one.
fn redis_wrapper() -> Option<TempDir> {
    let folder = tempdir().unwrap();
    let real_server = testkit::Tool::REDIS.find()?;
    let script = folder.path().join("redis-server");
    fs::write(
        &script,
        format!("#!/bin/sh\necho $$ >>\"${{0%/*}}/ids\"\nexec '{}' \"$@\"\n", real_server.display()),
    )
    .unwrap();
    fs::set_permissions(script, Permissions::from_mode(0o755)).unwrap();
    Some(folder)
}

/// Waits until each server that the wrapper has started has exited.
async fn wait_for_servers_to_exit(bin_dir: &TempDir) {
    for pid in fs::read_to_string(bin_dir.path().join("ids")).unwrap().lines() {
        eventually(DEADLINE, "the end of a Redis server", async || {
            testkit::has_ended(pid.parse().unwrap()).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn only_partitioned_unchecked_redis_oversells_and_the_users_redis_is_untouched() {
    let Some(bin_dir) = redis_wrapper() else { return };
    let temp_dir = tempdir().unwrap();
    // This listener stands in for the user's own Redis, to which nothing may connect.
    let user_redis = TcpListener::bind("127.0.0.1:0").unwrap();
    let redis_url = format!("redis://{}", user_redis.local_addr().unwrap());
    let shop = AllInOne::with_config(|config| config.lock_servers.redis_url = Some(redis_url.clone())).await;
    let target = format!("127.0.0.1:{}", shop.api.ports().box_office);
    let variables = [
        ("PATH", bin_dir.path().to_str().unwrap()),
        ("TMPDIR", temp_dir.path().to_str().unwrap()),
        ("REDIS_URL", &redis_url),
        ("NO_FAULTS", "true"), // would break the lab's shop, if it inherited variables
    ];

    let output = lab_command(&["4", "--no-pause", "--target", &target]).envs(variables).output().unwrap();
    shop.stop().await;
    assert!(output.status.success(), "{output:?}");
    let printed = collapse_whitespace(&String::from_utf8_lossy(&output.stdout));

    // Each table row has the setup, what the first and the second buyer get, and the tickets sold.
    assert!(printed.contains("Redis, link intact gets the lock must wait 1"));
    assert!(printed.contains("Redis, link cut gets the lock gets the lock 2"));
    assert!(printed.contains("Raft, links intact gets the lock must wait 1"));
    assert!(printed.contains("Raft, all links cut gets an error gets the lock 1"));
    assert!(printed.contains("Redis, link cut, checked write gets the lock gets the lock 1"));
    assert!(!printed.contains("row lock"), "the lab does not explain these");
    assert!(!printed.contains("serializable"), "the lab does not explain these");

    // The user's Redis got no connection, and the lab left no server or file behind.
    user_redis.set_nonblocking(true).unwrap();
    assert_eq!(user_redis.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    wait_for_servers_to_exit(&bin_dir).await;
    assert_eq!(fs::read_dir(&temp_dir).unwrap().count(), 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn sigkill_leaves_no_redis_server() {
    let Some(bin_dir) = redis_wrapper() else { return };
    let temp_dir = tempdir().unwrap();
    let mut lab = tokio::process::Command::from(lab_command(&["4", "--no-pause"]));
    lab.env("PATH", bin_dir.path()).env("TMPDIR", temp_dir.path()).stdout(Stdio::null()).kill_on_drop(true);
    let mut child = lab.spawn().unwrap();
    let server_count = || fs::read_to_string(bin_dir.path().join("ids")).unwrap_or_default().lines().count();
    eventually(DEADLINE, "two Redis servers", async || (server_count() >= 2).then_some(())).await;

    child.kill().await.unwrap();
    wait_for_servers_to_exit(&bin_dir).await;
}
