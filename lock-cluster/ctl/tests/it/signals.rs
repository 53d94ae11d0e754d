//! `lockctl lock` forwards signals to its command, except those that were already ignored when it started.

use testkit::{DEADLINE, eventually};

use crate::{SHORT_DEADLINE, Shell, TTL_LONG, spawn_holder, wait_for_exit};

/// A wrapper that resets signal dispositions, since tests run under `nohup` or in the background inherit
/// ignored signals. Only GNU `env` can do that, so macOS uses Perl.
const DEFAULT_SIGNALS: &[&str] = if cfg!(target_os = "linux") {
    &["env", "--default-signal=HUP,INT,TERM,QUIT,USR1,USR2"]
} else {
    &["perl", "-e", "$SIG{$_} = 'DEFAULT' for qw(HUP INT TERM QUIT USR1 USR2); exec @ARGV"]
};
/// A wrapper that starts its program with SIGHUP, SIGINT and SIGQUIT ignored.
const IGNORING_SIGNALS: &[&str] = &["sh", "-c", "trap '' HUP INT QUIT; exec \"$@\"", "sh"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signal_to_lockctl_reaches_the_command_and_the_lock_is_released() {
    // Run the cases concurrently, because `lockctl` gives each leftover `cat` three seconds to exit.
    let cases = ["TERM", "INT", "HUP", "QUIT", "USR1", "USR2"].map(async |signal| {
        let shell = Shell::start().await;
        let script = format!("trap 'exit 3' {signal}; exec 3<&0; echo held; cat <&3 & wait");
        let args = ["lock", "gate", "--ttl", TTL_LONG, "--", "sh", "-c", &script];
        let (mut holder, _stdin) = spawn_holder(shell.wrapped_command(DEFAULT_SIGNALS, &args)).await;

        testkit::signal(holder.id().expect("a running process"), signal);
        assert_eq!(wait_for_exit(&mut holder, DEADLINE).await, Some(3), "SIG{signal}");

        // A slow node can finish the release after `lockctl` has exited. The session lasts longer than this
        // test waits, so only a release can free the lock.
        let is_free = async || (shell.json(&["list"]).await["locks"] == serde_json::json!([])).then_some(());
        eventually(SHORT_DEADLINE, &format!("no lock after SIG{signal}"), is_free).await;
    });
    futures::future::join_all(cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signalled_waiter_exits_and_leaves_the_queue() {
    let shell = Shell::start().await;
    let (mut holder, stdin) = shell.hold("gate", TTL_LONG, "echo held; read line").await;
    let waiter_count = async || shell.json(&["show", "gate"]).await["waiters_total"].as_u64();

    // The exit code is 128 plus the signal's number.
    for (signal, expected_code) in [("HUP", 129), ("INT", 130), ("TERM", 143)] {
        let args = ["lock", "gate", "--ttl", TTL_LONG, "--", "true"];
        let mut waiter = shell.wrapped_command(DEFAULT_SIGNALS, &args).spawn().expect("lockctl starts");
        eventually(DEADLINE, "a waiter", async || (waiter_count().await == Some(1)).then_some(())).await;

        testkit::signal(waiter.id().expect("a running process"), signal);
        assert_eq!(wait_for_exit(&mut waiter, DEADLINE).await, Some(expected_code));
        eventually(SHORT_DEADLINE, "no waiter", async || (waiter_count().await == Some(0)).then_some(()))
            .await;
    }

    drop(stdin);
    assert!(holder.wait().await.expect("lockctl exits").code().is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signal_that_was_ignored_before_is_ignored_by_lockctl_and_by_the_command() {
    let shell = Shell::start().await;
    for signal in ["HUP", "INT", "QUIT"] {
        // The script signals its parent (a `lockctl` process) and itself. Both must survive.
        let script = format!("kill -{signal} $PPID $$; echo held; read line; exit 5");
        let args = ["lock", "gate", "--", "sh", "-c", &script];
        let (mut holder, stdin) = spawn_holder(shell.wrapped_command(IGNORING_SIGNALS, &args)).await;
        drop(stdin);
        assert_eq!(wait_for_exit(&mut holder, DEADLINE).await, Some(5), "SIG{signal}");
    }
}
