//! An interrupted lab reports no success, and leaves no shop, child process or armed fault behind.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;
use std::time::Duration;

use testkit::{DEADLINE, Program, eventually};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::{command, shop_with_tokens};

/// Shorter than the sleep of [`SLOW_GO`], after which the programs would end by themselves.
const ENDED_WITHIN: Duration = Duration::from_secs(40);
/// A fake `go` that keeps lab 11 waiting. Like the real one, it spawns a child process.
const SLOW_GO: &str = "#!/bin/sh\nsleep 60 &\necho go is running\nwait\n";

/// Stops lab 11 while it has a shop and other programs. Returns its exit code, and how many temporary files
/// remain.
async fn stop_with(signal: &str) -> (Option<i32>, usize) {
    let (programs, temporary) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let go = programs.path().join("go");
    fs::write(&go, SLOW_GO).unwrap();
    fs::set_permissions(&go, Permissions::from_mode(0o755)).unwrap();
    let mut lab = Command::from(command(&["11", "--no-pause"]))
        .env("PATH", format!("{}:{}", programs.path().display(), std::env::var("PATH").unwrap()))
        .env("TMPDIR", temporary.path())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let (mut output, mut printed) = (BufReader::new(lab.stdout.take().unwrap()), String::new());
    while !printed.contains("go is running") {
        assert_ne!(timeout(DEADLINE, output.read_line(&mut printed)).await.unwrap().unwrap(), 0, "{printed}");
    }
    let shop = printed.split("http://").nth(1).unwrap().split('/').next().unwrap().to_owned();
    TcpStream::connect(&shop).await.expect("the shop runs");

    testkit::signal(lab.id().unwrap(), signal);
    let status = timeout(ENDED_WITHIN, lab.wait()).await.expect("the lab ends").unwrap();
    // The child processes inherited the pipe, so EOF means that all have exited.
    timeout(ENDED_WITHIN, output.read_to_string(&mut printed))
        .await
        .expect("the programs of the lab end")
        .unwrap();
    TcpStream::connect(&shop).await.expect_err("the shop has ended");
    assert!(!printed.contains("The right answer"), "{printed}");
    (status.code(), fs::read_dir(temporary.path()).unwrap().count())
}

#[thorough::only]
#[tokio::test]
async fn sigkill_leaves_no_shop_and_no_program() {
    assert_eq!(stop_with("KILL").await.0, None);
}

#[thorough::only]
#[tokio::test]
async fn sigterm_also_leaves_no_files() {
    assert_eq!(stop_with("TERM").await, (Some(3), 0));
}

#[thorough::only]
#[tokio::test]
async fn ctrl_c_also_leaves_no_files() {
    assert_eq!(stop_with("INT").await, (Some(3), 0));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ctrl_c_reconnects_the_lock_nodes_of_the_target() {
    let (shop, url) = shop_with_tokens().await;
    let is_isolated = async || shop.api.get("/v1/faults").await.body.to_string().contains("error=503");
    assert!(!is_isolated().await);
    let mut lab = Program::spawn("lab", command(&["4", "--target", &url]).into()).unwrap();
    eventually(DEADLINE, "an isolated node", async || is_isolated().await.then_some(())).await;
    assert_eq!(lab.interrupt(ENDED_WITHIN).await.code(), Some(3));
    assert!(!is_isolated().await);
    shop.stop().await;
}
