//! Commands that run while a lock is held, and commands that wait for it.

use std::process::Stdio;

use futures::future::join_all;
use testkit::{DEADLINE, eventually};

use crate::{Shell, TTL_BROKEN, TTL_LONG, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_gets_the_lock_name_and_token_and_its_exit_code_is_passed_through() {
    let shell = Shell::start().await;
    let script = "echo \"$LOCK_NAME $LOCK_FENCING_TOKEN\"; exit 7";
    let output = shell.run(&["lock", "a/b", "c d", "--", "sh", "-c", script]).await;
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    let said = text(&output.stdout);
    let words: Vec<&str> = said.split_whitespace().collect();
    assert_eq!(words[..2], ["a/b,c", "d"]);
    assert!(words[2].parse::<u64>().is_ok(), "{said}");
    assert_eq!(shell.json(&["list"]).await["locks"], serde_json::json!([]), "nothing stays behind");

    let killed = shell.run(&["lock", "x", "--", "sh", "-c", "kill -9 $$"]).await;
    assert_eq!(killed.status.code(), Some(128 + 9));
    let missing = shell.run(&["lock", "x", "--", "./no-such-program"]).await;
    assert_eq!(missing.status.code(), Some(127));
    let forbidden = shell.run(&["lock", "x", "--", "/etc/passwd"]).await;
    assert_eq!(forbidden.status.code(), Some(126));
    assert_eq!(shell.run(&["lock", "x"]).await.status.code(), Some(2), "a command is needed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_lock_is_shown_and_a_second_command_waits_or_gives_up() {
    let shell = Shell::start().await;
    let (mut holder, input) = shell.hold("gate", TTL_LONG, "echo held; read line").await;
    let not_acquired = shell.run(&["lock", "gate", "--wait", "0", "--", "true"]).await;
    assert_eq!(not_acquired.status.code(), Some(75), "{not_acquired:?}");
    assert!(text(&not_acquired.stderr).contains("held"), "{not_acquired:?}");
    let not_acquired = shell.run(&["lock", "gate", "--wait", "200ms", "--", "true"]).await;
    assert_eq!(not_acquired.status.code(), Some(75));

    let waiter = shell
        .command(&["lock", "gate", "--", "echo", "mine"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("it runs");
    let shown = eventually(DEADLINE, "a waiter", async || {
        let shown = text(&shell.run(&["show", "gate"]).await.stdout);
        shown.contains("PLACE").then_some(shown)
    })
    .await;
    assert!(shown.starts_with("gate has been held by "), "{shown}");
    let list = text(&shell.run(&["list"]).await.stdout);
    assert!(list.starts_with("NAME  "), "{list}");
    assert!(list.contains("gate"), "{list}");
    let lock = shell.json(&["show", "gate"]).await;
    assert_eq!(lock["waiters"].as_array().map(Vec::len), Some(1));

    // Closing stdin ends the holder's `read`.
    drop(input);
    assert!(holder.wait().await.expect("it ends").code().is_some());
    let output = waiter.wait_with_output().await.expect("it ends");
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(text(&output.stdout), "mine\n");
    assert_eq!(shell.run(&["show", "gate"]).await.status.code(), Some(1), "it is free");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_that_are_dots_can_be_shown_and_broken() {
    let shell = Shell::start().await;
    join_all([".", "..", "a/../b", "%2e%2e", "break"].map(async |name| {
        let (mut holder, _input) = shell.hold(name, TTL_BROKEN, "echo held; read line").await;
        let lock = shell.json(&["show", name]).await;
        assert_eq!(lock["name"], name);
        let token = lock["holder"]["fencing_token"].as_u64().expect("it is held").to_string();
        let broken = shell.run(&["break", name, "--fencing-token", &token]).await;
        assert!(broken.status.success(), "{name}: {broken:?}");
        let status = tokio::time::timeout(DEADLINE, holder.wait()).await;
        let status = status.expect("it is stopped in time").expect("it ends");
        assert_eq!(status.code(), Some(70));
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_script_without_a_shebang_runs_in_the_shell() {
    let (shell, dir) = (Shell::start().await, tempfile::tempdir().expect("a folder"));
    // Write the script from another process. Other tests' children could inherit our open file, and executing
    // it would then fail with ETXTBSY.
    let write = r#"echo 'echo "$LOCK_NAME $# $1"; exit 7' >job; chmod +x job"#;
    assert!(
        testkit::command("sh").args(["-c", write]).current_dir(&dir).status().await.expect("sh").success()
    );
    for name in ["./job", "job"] {
        let mut command = shell.command(&["lock", "x", "--", name, "a $b", ""]);
        let output = command.current_dir(&dir).env("PATH", dir.path()).output().await.expect("it runs");
        assert_eq!(output.status.code(), Some(7), "{name}");
        assert_eq!(text(&output.stdout), "x 2 a $b\n", "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_that_ends_after_the_command_writes_the_whole_log() {
    let (shell, dir) = (Shell::start().await, tempfile::tempdir().expect("a folder"));
    // The filter begins only when the command has ended, and the keeper has noticed that.
    let job =
        "seq 20 | { while kill -0 $$ 2>/dev/null; do sleep 0.01; done; sleep 0.05; cat >log; } & exit 3";
    let mut command = shell.command(&["lock", "x", "--ttl", TTL_LONG, "--", "sh", "-c", job]);
    let output = command.current_dir(&dir).output().await.expect("it runs");
    assert_eq!(output.status.code(), Some(3));
    assert_eq!(text(&output.stderr), "");
    assert_eq!(std::fs::read_to_string(dir.path().join("log")).expect("a log").lines().count(), 20);
}
