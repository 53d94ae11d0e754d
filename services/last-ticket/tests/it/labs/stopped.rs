//! An interrupted lab reports no success, and leaves no shop, child process, armed fault or open vote behind.
//! A waiting lab outlasts a restart of its shop.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;
use std::time::Duration;

use testkit::{DEADLINE, Program, eventually};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::learner::{Learner, STANDARD_SIZE, learner_folder};
use super::{EXIT_COULD_NOT_RUN, TOKENS, lab_command, shop_address, shop_with_tokens};
use crate::support::AllInOne;

/// Shorter than the sleep of [`SLOW_GO`], after which the programs would end by themselves.
const EXIT_TIMEOUT: Duration = Duration::from_secs(40);
/// A fake `go` that keeps lab 11 waiting. Like the real one, it spawns a child process.
const SLOW_GO: &str = "#!/bin/sh\nsleep 60 &\necho go is running\nwait\n";

struct Stopped {
    /// `None` if the signal killed the process.
    exit_code: Option<i32>,
    temp_files_left: usize,
}

/// Sends `signal` to lab 11 while it runs a shop and other programs, and checks that all of them end.
async fn stop_with(signal: &str) -> Stopped {
    let bin_dir = tempfile::tempdir().unwrap();
    let temp_dir = tempfile::tempdir().unwrap();
    let go = bin_dir.path().join("go");
    fs::write(&go, SLOW_GO).unwrap();
    fs::set_permissions(&go, Permissions::from_mode(0o755)).unwrap();

    let mut lab = Command::from(lab_command(&["11", "--no-pause"]))
        .env("PATH", format!("{}:{}", bin_dir.path().display(), std::env::var("PATH").unwrap()))
        .env("TMPDIR", temp_dir.path())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut stdout = BufReader::new(lab.stdout.take().unwrap());
    let mut printed = String::new();
    while !printed.contains("go is running") {
        assert_ne!(timeout(DEADLINE, stdout.read_line(&mut printed)).await.unwrap().unwrap(), 0, "{printed}");
    }
    let shop = shop_address(&printed).to_owned();
    TcpStream::connect(&shop).await.expect("the shop runs");

    testkit::signal(lab.id().unwrap(), signal);
    let status = timeout(EXIT_TIMEOUT, lab.wait()).await.expect("the lab ends").unwrap();
    // The child processes inherited the pipe, so EOF means that all have exited.
    timeout(EXIT_TIMEOUT, stdout.read_to_string(&mut printed))
        .await
        .expect("the programs of the lab end")
        .unwrap();
    TcpStream::connect(&shop).await.expect_err("the shop has ended");
    assert!(!printed.contains("The right answer"), "{printed}");
    Stopped { exit_code: status.code(), temp_files_left: fs::read_dir(temp_dir.path()).unwrap().count() }
}

#[tokio::test]
#[ignore = "slow"]
async fn sigkill_leaves_no_shop_and_no_program() {
    assert_eq!(stop_with("KILL").await.exit_code, None);
}

#[tokio::test]
#[ignore = "slow"]
async fn sigterm_also_leaves_no_files() {
    let stopped = stop_with("TERM").await;
    assert_eq!(stopped.exit_code, Some(EXIT_COULD_NOT_RUN));
    assert_eq!(stopped.temp_files_left, 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn ctrl_c_also_leaves_no_files() {
    let stopped = stop_with("INT").await;
    assert_eq!(stopped.exit_code, Some(EXIT_COULD_NOT_RUN));
    assert_eq!(stopped.temp_files_left, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn ctrl_c_reconnects_the_lock_nodes_of_the_target() {
    let (shop, url) = shop_with_tokens().await;

    // Lab 4 partitions a member by arming this fault.
    let is_isolated = async || shop.api.get("/v1/faults").await.body.to_string().contains("error=503");
    assert!(!is_isolated().await);

    let mut lab = Program::spawn("lab", lab_command(&["4", "--target", &url]).into()).unwrap();
    eventually(DEADLINE, "an isolated node", async || is_isolated().await.then_some(())).await;

    assert_eq!(lab.interrupt(EXIT_TIMEOUT).await.code(), Some(EXIT_COULD_NOT_RUN));
    assert!(!is_isolated().await);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ctrl_c_at_a_question_closes_its_vote() {
    let Some(folder) = learner_folder() else { return };
    let (shop, url) = shop_with_tokens().await;
    let is_closed = async || shop.api.get("/v1/audience").await.body["poll"]["is_closed"].as_bool();

    let mut teacher = Learner::spawn(&["lab", "1", "--target", &url], STANDARD_SIZE, folder.path(), &TOKENS);
    assert!(!eventually(DEADLINE, "the lab's vote", &is_closed).await);

    teacher.send_keys("\x03").await;
    teacher.wait_for_exit(EXIT_COULD_NOT_RUN).await;
    assert_eq!(is_closed().await, Some(true));
    super::read_stream_until(&shop, "The lab was stopped before its result.").await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_vote_of_a_waiting_lab_returns_after_a_restart_of_the_shop() {
    let Some(folder) = learner_folder() else { return };
    let (shop, url) = shop_with_tokens().await;
    let poll_id = async |shop: &AllInOne| {
        let read = async || shop.api.get("/v1/audience").await.body["poll"]["id"].as_str().map(str::to_owned);
        eventually(DEADLINE, "the lab's vote", read).await
    };

    let mut teacher = Learner::spawn(&["lab", "1", "--target", &url], STANDARD_SIZE, folder.path(), &TOKENS);
    let id = poll_id(&shop).await;
    let port = shop.api.ports().box_office;
    shop.stop().await;
    let shop = AllInOne::with_config(|config| config.ports.box_office = port).await;
    assert_eq!(poll_id(&shop).await, id, "phones send their answers again only for the same id");

    teacher.send_keys("\x03").await;
    teacher.wait_for_exit(EXIT_COULD_NOT_RUN).await;
    shop.stop().await;
}
