//! The second half of lab 4, with real Redis servers.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use tempfile::{TempDir, tempdir};
use testkit::{DEADLINE, eventually};

use super::command;
use crate::support::AllInOne;

/// Returns a `PATH` folder with a `redis-server` wrapper, which appends its PID to `ids` and execs the real
/// one.
fn watched_redis() -> Option<TempDir> {
    let (folder, real) = (tempdir().unwrap(), testkit::Tool::REDIS.find()?);
    let script = folder.path().join("redis-server");
    fs::write(&script, format!("#!/bin/sh\necho $$ >>\"${{0%/*}}/ids\"\nexec '{}' \"$@\"\n", real.display()))
        .unwrap();
    fs::set_permissions(script, Permissions::from_mode(0o755)).unwrap();
    Some(folder)
}

async fn servers_end(programs: &TempDir) {
    for id in fs::read_to_string(programs.path().join("ids")).unwrap().lines() {
        eventually(DEADLINE, "the end of a Redis server", async || {
            testkit::has_ended(id.parse().unwrap()).then_some(())
        })
        .await;
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_partitioned_unchecked_redis_oversells_and_the_users_redis_is_untouched() {
    let Some(programs) = watched_redis() else { return };
    let (temporary, of_user) = (tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let redis_url = format!("redis://{}", of_user.local_addr().unwrap());
    let shop = AllInOne::with(|config| config.rivals.redis_url = Some(redis_url.clone())).await;
    let target = format!("127.0.0.1:{}", shop.api.ports().front_door);
    let variables = [
        ("PATH", programs.path().to_str().unwrap()),
        ("TMPDIR", temporary.path().to_str().unwrap()),
        ("REDIS_URL", &redis_url),
        ("NO_FAULTS", "true"), // would break the lab's shop, if it inherited variables
    ];
    let run = command(&["4", "--no-pause", "--target", &target]).envs(variables).output().unwrap();
    shop.stop().await;
    assert!(run.status.success(), "{run:?}");
    let printed = String::from_utf8_lossy(&run.stdout).split_whitespace().collect::<Vec<_>>().join(" ");

    assert!(printed.contains("Redis, link intact gets the lock must wait 1"));
    assert!(printed.contains("Redis, link cut gets the lock gets the lock 2"));
    assert!(printed.contains("Raft, links intact gets the lock must wait 1"));
    assert!(printed.contains("Raft, all links cut gets an error gets the lock 1"));
    assert!(printed.contains("Redis, link cut, checked write gets the lock gets the lock 1"));
    assert!(!printed.contains("row lock"), "the lab does not explain these");
    assert!(!printed.contains("serializable"), "the lab does not explain these");
    of_user.set_nonblocking(true).unwrap();
    assert_eq!(of_user.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    servers_end(&programs).await;
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}

#[thorough::only]
#[tokio::test]
async fn sigkill_leaves_no_redis_server() {
    let Some(programs) = watched_redis() else { return };
    let (temporary, mut lab) =
        (tempdir().unwrap(), tokio::process::Command::from(command(&["4", "--no-pause"])));
    lab.env("PATH", programs.path()).env("TMPDIR", temporary.path()).stdout(Stdio::null()).kill_on_drop(true);
    let mut running = lab.spawn().unwrap();
    let servers = || fs::read_to_string(programs.path().join("ids")).unwrap_or_default().lines().count();
    eventually(DEADLINE, "two Redis servers", async || (servers() >= 2).then_some(())).await;
    running.kill().await.unwrap();
    servers_end(&programs).await;
}
