//! The programs cope with a stdout or stderr that is closed, blocked or on a full disk. `loadtest` has more
//! such tests in its crate.

use std::assert_matches;
use std::process::Stdio;

use reqwest::Method;
use testkit::{DEADLINE, binary, closed_pipe, end_of, full_disk, full_pipe, wait_ready};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};

use crate::support::client::{assert_audit_passes, cart, send_retrying};
use crate::support::program;
use crate::support::{ApiClient, free_ports};

const PROGRAMS: [&str; 4] = ["last-ticket", "loadtest", "lockctl", "lock-node"];

/// Spawns a space-separated command line.
fn spawn_line(words: &str, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Child {
    let mut words = words.split(' ');
    spawn(testkit::command(binary(words.next().unwrap())).args(words), stdout, stderr)
}

fn spawn(command: &mut Command, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Child {
    command.stdin(Stdio::null()).stdout(stdout).stderr(stderr).kill_on_drop(true).spawn().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn with_closed_outputs_an_open_purchase_gets_its_response_after_ctrl_c_and_lost_lines_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut command = program::command(dir.path(), &ports);
    let mut shop = spawn(command.env("RUST_LOG", "info"), Stdio::piped(), closed_pipe());
    // Read a little and close the pipe, like a `tee` killed by the same Ctrl-C.
    shop.stdout.take().unwrap().read_exact(&mut [0; 5]).await.unwrap();

    let metrics = api.request(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    let sample = metrics.lines().find(|line| line.starts_with("log_lines_dropped_total"));
    let dropped: Option<u64> = sample.and_then(|line| line.rsplit(' ').next()?.parse().ok());

    // Press Ctrl-C while a slow card keeps a purchase in flight.
    let event = api.event("gala", 10).await;
    let buyer = tokio::spawn(send_retrying(api.purchase("k", &cart("ana", "card_slow", &["gala"]))));
    api.wait_for_a_charge(&event).await;
    assert_eq!(end_of(shop, Some("INT")).await.status.code(), Some(0));

    let reply = buyer.await.expect("a response");
    assert_matches!(reply.status, 201 | 202, "{reply:?}");
    assert!(dropped > Some(0), "{metrics}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn with_stalled_outputs_the_shop_sells_and_sigterm_stops_it() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut command = program::command(dir.path(), &ports);

    // The readers stay open but never read, so every write blocks.
    let (_stdout_reader, stdout) = full_pipe().await;
    let (_stderr_reader, stderr) = full_pipe().await;
    let shop = spawn(command.env("RUST_LOG", "info"), stdout, stderr);
    wait_ready(DEADLINE, &format!("http://127.0.0.1:{}", ports.box_office)).await;

    let event = api.event("gala", 10).await;
    for buyer in 0..10 {
        let order = cart(&format!("buyer-{buyer}"), "card_ok", &["gala"]);
        send_retrying(api.purchase("k", &order)).await.is(201);
    }
    assert_audit_passes(&api.settled_audit(&event).await);
    assert_eq!(end_of(shop, Some("TERM")).await.status.code(), Some(0));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_standalone_server_runs_with_closed_or_stalled_outputs() {
    let (_reader, stalled) = full_pipe().await;
    for output in [stalled, closed_pipe().into()] {
        let dir = tempfile::tempdir().unwrap();
        let ports = testkit::free_ports(3);
        let [client, peer, gateway] = [0, 1, 2].map(|index| format!("127.0.0.1:{}", ports[index]));

        // Columns: program, arguments, and the address that becomes ready.
        let servers = [
            ("lock-node", format!("--id 1 --bootstrap --member 1={peer},{client}"), client),
            ("last-ticket", format!("gateway --listen {gateway}"), gateway),
        ];

        futures::future::join_all(servers.map(async |(program, words, addr)| {
            let mut command = testkit::command(binary(program));
            command.args(words.split(' ')).current_dir(&dir);
            let server = spawn(&mut command, output.try_clone().unwrap(), output.try_clone().unwrap());
            wait_ready(DEADLINE, &format!("http://{addr}")).await;
            assert_eq!(end_of(server, Some("TERM")).await.status.code(), Some(0), "{program}");
        }))
        .await;
    }
}

/// Commands whose result is their output.
fn printing_commands() -> impl Iterator<Item = String> {
    let common_commands =
        PROGRAMS.into_iter().flat_map(|name| [format!("{name} completions bash"), format!("{name} --help")]);
    let other_commands =
        ["last-ticket lab", "last-ticket lab 1 --why", "last-ticket exercise 1", "loadtest sale --list"];
    common_commands.chain(other_commands.map(str::to_owned))
}

#[tokio::test]
async fn printing_to_a_closed_pipe_exits_quietly() {
    for words in printing_commands() {
        let output = end_of(spawn_line(&words, closed_pipe(), Stdio::piped()), None).await;
        assert_eq!(output.status.code(), Some(0), "{words}: {output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{words}");
    }
}

#[tokio::test]
async fn printing_to_a_full_disk_fails_the_command() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/dev/full");
    }
    for words in printing_commands() {
        let output = end_of(spawn_line(&words, full_disk(), Stdio::piped()), None).await;
        assert_matches!(output.status.code(), Some(1 | 3), "{words}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("No space left"), "{words}: {output:?}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn an_error_keeps_its_exit_status_when_stderr_is_closed_or_stalled() {
    let (_reader, stalled) = full_pipe().await;
    let mut children = Vec::new();

    // Exit status 1 is a failure, 2 is a usage error, and 3 means "could not run".
    for (words, status) in [
        ("last-ticket --no-such-flag", 2),
        ("last-ticket lab 99", 3),
        ("last-ticket exercise 99", 3),
        ("loadtest compare --out /dev/null/report", 3),
        ("lockctl watch", 2),
        ("lock-node --id 1 --member 2=127.0.0.1:0,127.0.0.1:0", 1),
    ] {
        for stderr in [closed_pipe().into(), stalled.try_clone().unwrap()] {
            children.push((spawn_line(words, Stdio::null(), stderr), words, status));
        }
    }

    for (child, words, status) in children {
        assert_eq!(end_of(child, None).await.status.code(), Some(status), "{words}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn sigterm_stops_a_judge_whose_verdict_is_not_read() {
    let (_reader, stdout) = full_pipe().await;
    let mut judge = spawn_line("last-ticket exercise 1 --lang en -- echo hello", stdout, Stdio::piped());

    // The exercise's judge writes its verdict to the blocked stdout, and then the learner's "hello" to
    // stderr.
    let mut log = judge.stderr.take().unwrap();
    let wait_for_verdict = async {
        let mut text = Vec::new();
        while !String::from_utf8_lossy(&text).contains("hello") {
            assert_ne!(log.read_buf(&mut text).await.unwrap(), 0);
        }
    };
    tokio::time::timeout(DEADLINE, wait_for_verdict).await.expect("the verdict is logged in time");

    assert_eq!(end_of(judge, Some("TERM")).await.status.code(), Some(1));
}
