//! `lockctl`'s exit codes for output errors, invalid values, an unreachable cluster and rejected tokens.

use std::process::Stdio;

use lock_node::Secret;
use testkit::free_ports;

use crate::{EXIT_FAILURE, EXIT_UNAVAILABLE, EXIT_USAGE, Shell, lockctl, text};

/// What a shell reports for a process killed by SIGPIPE, signal 13.
const EXIT_BROKEN_PIPE: i32 = 128 + 13;
const CLIENT_TOKEN: &str = "what clients say";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_pipe_or_full_disk_causes_no_panic() {
    let shell = Shell::start().await;
    let run = async |args: &[&str], stdout: Stdio| {
        let mut command = shell.command(args);
        let child = command.stdout(stdout).stderr(Stdio::piped()).spawn();
        child.expect("lockctl starts").wait_with_output().await.expect("lockctl exits")
    };

    // This pipe has no reader, as after `lockctl list | head`.
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let output = run(&["list"], writer.into()).await;
    assert_eq!(output.status.code(), Some(EXIT_BROKEN_PIPE));
    assert_eq!(text(&output.stderr), "");

    let Ok(full_disk) = std::fs::File::options().write(true).open("/dev/full") else {
        return; // only Linux has this device
    };
    let output = run(&["status"], full_disk.into()).await;
    assert_eq!(output.status.code(), Some(EXIT_FAILURE));
    assert!(text(&output.stderr).contains("No space left"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_out_of_range_is_a_usage_error_and_reported_once() {
    let shell = Shell::start().await;
    let cases: [&[&str]; 6] = [
        &["lock", "gate", "--ttl", "100ms", "--", "true"],
        &["lock", "gate", "--wait", "61s", "--", "true"],
        &["lock", "", "--", "true"],
        &["list", "--limit", "0"],
        &["members", "add", "2", "--peer-addr", "x", "--client-addr", "y"],
        &["--url", "nonsense", "list"],
    ];
    for args in cases {
        let output = shell.run(args).await;
        assert_eq!(output.status.code(), Some(EXIT_USAGE), "{args:?}: {output:?}");
    }

    let stderr = text(&shell.run(&["list", "--limit", "0"]).await.stderr);
    assert_eq!(stderr.matches("must be 1 to 1000").count(), 1, "{stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreachable_cluster_exits_with_69() {
    let unreachable_url = format!("http://127.0.0.1:{}", free_ports(1)[0]);
    let output = lockctl(&unreachable_url, &["lock", "gate", "--wait", "0", "--", "true"])
        .output()
        .await
        .expect("lockctl starts");
    assert_eq!(output.status.code(), Some(EXIT_UNAVAILABLE), "{output:?}");

    let output = lockctl(&unreachable_url, &["status"]).output().await.expect("lockctl starts");
    assert_eq!(output.status.code(), Some(EXIT_UNAVAILABLE));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_or_wrong_token_is_reported_as_unauthorized() {
    let shell = Shell::start_with(|config| config.client_token = Secret::new(CLIENT_TOKEN)).await;
    let run = async |token: Option<&str>, args: &[&str]| {
        let mut command = shell.command(args);
        command.env_remove("LOCK_ADMIN_TOKEN");
        if let Some(token) = token {
            command.env("LOCK_CLIENT_TOKEN", token);
        }
        command.output().await.expect("lockctl starts")
    };

    for args in [&["status"][..], &["list"]] {
        for token in [None, Some("a guess")] {
            let output = run(token, args).await;
            assert_eq!(output.status.code(), Some(EXIT_FAILURE), "{output:?}");
            assert!(text(&output.stderr).contains("unauthorized"), "{output:?}");
        }

        let output = run(Some(CLIENT_TOKEN), args).await;
        assert!(output.status.success(), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_response_is_no_rejection_and_the_error_names_the_limit() {
    for status in [200, 409] {
        let url = testkit::oversized_server(status).await;
        for args in [&["status"][..], &["break", "a", "--fencing-token", "1"], &["lock", "a", "--", "true"]] {
            let output = lockctl(&url, args).output().await.expect("lockctl starts");
            let printed = text(&output.stdout) + &text(&output.stderr);
            assert!(printed.contains("exceeds the limit of 4 MiB"), "{args:?}: {printed}");
            assert_eq!(output.status.code(), Some(EXIT_UNAVAILABLE), "{args:?}: {printed}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_oversized_responses_is_passed_over() {
    let shell = Shell::start().await;
    let urls = format!("{},{}", testkit::oversized_server(409).await, shell.url());
    // The first member is chosen at random.
    for _ in 0..5 {
        let output = lockctl(&urls, &["list"]).output().await.expect("lockctl starts");
        assert!(output.status.success(), "{output:?}");
    }
}
