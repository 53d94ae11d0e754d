//! `lockctl lock`: what its command receives and returns, and how a second command waits for the lock.

use std::process::Stdio;

use futures::future::join_all;
use testkit::{DEADLINE, eventually};

use crate::{
    EXIT_FAILURE, EXIT_LOCK_LOST, EXIT_NOT_ACQUIRED, EXIT_USAGE, Shell, TTL_BROKEN, TTL_LONG, text,
    wait_for_exit,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_gets_the_lock_name_and_token_and_its_exit_code_is_passed_through() {
    let shell = Shell::start().await;
    let script = "echo \"$LOCK_NAME $LOCK_FENCING_TOKEN\"; exit 7";
    let output = shell.run(&["lock", "a/b", "c d", "--", "sh", "-c", script]).await;
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    let stdout = text(&output.stdout);

    // LOCK_NAME is `a/b,c d`, so the token is the third word.
    let words: Vec<&str> = stdout.split_whitespace().collect();
    assert_eq!(words[..2], ["a/b,c", "d"]);
    assert!(words[2].parse::<u64>().is_ok(), "{stdout}");
    assert_eq!(shell.json(&["list"]).await["locks"], serde_json::json!([]), "the locks must be released");

    // A command that is killed or cannot start gets the shell's usual exit codes.
    let killed = shell.run(&["lock", "x", "--", "sh", "-c", "kill -9 $$"]).await;
    assert_eq!(killed.status.code(), Some(128 + 9));
    let missing = shell.run(&["lock", "x", "--", "./no-such-program"]).await;
    assert_eq!(missing.status.code(), Some(127));
    let not_executable = shell.run(&["lock", "x", "--", "/etc/passwd"]).await;
    assert_eq!(not_executable.status.code(), Some(126));
    assert_eq!(shell.run(&["lock", "x"]).await.status.code(), Some(EXIT_USAGE), "a command is needed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_interpreter_is_not_reported_as_a_missing_script() {
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a folder");
    // A child writes the script. A file that this process has open for writing can leak into another test's
    // child, and then cannot be executed.
    let mut write = testkit::command("sh");
    write.args(["-c", r"printf '#!/bin/sh\r\n' > job.sh && chmod +x job.sh"]).current_dir(&dir);
    assert!(write.status().await.expect("sh starts").success());

    let no_interpreter =
        r##"its interpreter does not. Install it, or correct the first line: "#!/bin/sh\r""##;
    // (the command, PATH, the error)
    let cases = [
        ("./job.sh", "/nowhere".as_ref(), no_interpreter),
        ("job.sh", dir.path(), no_interpreter),
        ("job.sh", "/nowhere".as_ref(), "No such file"),
        ("./other.sh", dir.path(), "No such file"),
    ];
    for (program, path, expected) in cases {
        let mut command = shell.command(&["lock", "x", "--", program]);
        let output = command.current_dir(&dir).env("PATH", path).output().await.expect("lockctl starts");
        assert_eq!(output.status.code(), Some(127), "{output:?}");
        assert!(text(&output.stderr).contains(expected), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_lock_is_shown_and_a_second_command_waits_or_gives_up() {
    let shell = Shell::start().await;
    let (mut holder, holder_stdin) = shell.hold("gate", TTL_LONG, "echo held; read line").await;

    // With no wait or a short one, a second command gives up.
    let output = shell.run(&["lock", "gate", "--wait", "0", "--", "true"]).await;
    assert_eq!(output.status.code(), Some(EXIT_NOT_ACQUIRED), "{output:?}");
    assert!(text(&output.stderr).contains("held"), "{output:?}");
    let output = shell.run(&["lock", "gate", "--wait", "200ms", "--", "true"]).await;
    assert_eq!(output.status.code(), Some(EXIT_NOT_ACQUIRED));

    // With the default wait, it queues. `show` then prints a table of waiters, with a PLACE column.
    let waiter = shell
        .command(&["lock", "gate", "--", "echo", "mine"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("lockctl starts");
    let stdout = eventually(DEADLINE, "a waiter", async || {
        let stdout = text(&shell.run(&["show", "gate"]).await.stdout);
        stdout.contains("PLACE").then_some(stdout)
    })
    .await;
    assert!(stdout.starts_with("gate has been held by "), "{stdout}");
    let list = text(&shell.run(&["list"]).await.stdout);
    assert!(list.starts_with("NAME  "), "{list}");
    assert!(list.contains("gate"), "{list}");
    let lock = shell.json(&["show", "gate"]).await;
    assert_eq!(lock["waiters"].as_array().map(Vec::len), Some(1));

    // Closing stdin ends the holder's `read`.
    drop(holder_stdin);
    assert!(holder.wait().await.expect("lockctl exits").code().is_some());
    let output = waiter.wait_with_output().await.expect("lockctl exits");
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(text(&output.stdout), "mine\n");
    assert_eq!(shell.run(&["show", "gate"]).await.status.code(), Some(EXIT_FAILURE), "the lock is free");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_that_are_dots_can_be_shown_and_broken() {
    let shell = Shell::start().await;

    // These names could be misread as parts of a URL path.
    join_all([".", "..", "a/../b", "%2e%2e", "break"].map(async |name| {
        let (mut holder, _stdin) = shell.hold(name, TTL_BROKEN, "echo held; read line").await;
        let lock = shell.json(&["show", name]).await;
        assert_eq!(lock["name"], name);

        let token = lock["holder"]["fencing_token"].as_u64().expect("the lock is held").to_string();
        let broken = shell.run(&["break", name, "--fencing-token", &token]).await;
        assert!(broken.status.success(), "{name}: {broken:?}");
        assert_eq!(wait_for_exit(&mut holder, DEADLINE).await, Some(EXIT_LOCK_LOST));
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_script_without_a_shebang_runs_in_the_shell() {
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a folder");
    // Write the script from another process. Other tests' children could inherit our open file, and executing
    // it would then fail with ETXTBSY.
    let write_script = r#"echo 'echo "$LOCK_NAME $# $1"; exit 7' >job; chmod +x job"#;
    let status = testkit::command("sh").args(["-c", write_script]).current_dir(&dir).status().await;
    assert!(status.expect("sh starts").success());

    // Run the script by its path, and through PATH.
    for name in ["./job", "job"] {
        let mut command = shell.command(&["lock", "x", "--", name, "a $b", ""]);
        let output =
            command.current_dir(&dir).env("PATH", dir.path()).output().await.expect("lockctl starts");
        assert_eq!(output.status.code(), Some(7), "{name}");
        assert_eq!(text(&output.stdout), "x 2 a $b\n", "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_that_ends_after_the_command_writes_the_whole_log() {
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a folder");
    // The background filter waits for the command to exit, gives `lockctl` 50 ms to notice, and then writes.
    let script =
        "seq 20 | { while kill -0 $$ 2>/dev/null; do sleep 0.01; done; sleep 0.05; cat >log; } & exit 3";
    let mut command = shell.command(&["lock", "x", "--ttl", TTL_LONG, "--", "sh", "-c", script]);
    let output = command.current_dir(&dir).output().await.expect("lockctl starts");

    assert_eq!(output.status.code(), Some(3));
    assert_eq!(text(&output.stderr), "");
    let log = std::fs::read_to_string(dir.path().join("log")).expect("a log");
    assert_eq!(log.lines().count(), 20);
}
