//! Losing the lock terminates the command and all its descendants.

use lock_client::{ClientConfig, LockClient};
use testkit::{DEADLINE, eventually};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::{
    EXIT_FAILURE, EXIT_LOCK_LOST, SHORT_DEADLINE, Shell, TTL_BROKEN, TTL_SHORT, is_alive, lockctl,
    spawn_holder, wait_for_exit,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_whose_lock_is_broken_is_killed_with_its_children() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pid_file = dir.path().join("child");
    // Both the shell and its child ignore SIGTERM. The child blocks on stdin, which it gets as descriptor 3.
    let script =
        format!("trap '' TERM; exec 3<&0; cat <&3 & echo $! > {}; echo held; wait", pid_file.display());
    let (mut holder, _stdin) = shell.hold("gate", TTL_BROKEN, &script).await;
    let child_pid = std::fs::read_to_string(&pid_file).expect("the child's id");
    assert!(is_alive(&child_pid));
    let lock = shell.json(&["show", "gate"]).await;
    let token = lock["holder"]["fencing_token"].as_u64().expect("a token").to_string();

    // Only the holder's fencing token breaks the lock.
    let stale = shell.run(&["break", "gate", "--fencing-token", "0"]).await;
    assert_eq!(stale.status.code(), Some(EXIT_FAILURE), "{stale:?}");
    let broken = shell.run(&["break", "gate", "--fencing-token", &token]).await;
    assert!(broken.status.success(), "{broken:?}");

    assert_eq!(wait_for_exit(&mut holder, SHORT_DEADLINE).await, Some(EXIT_LOCK_LOST));
    eventually(SHORT_DEADLINE, "the child to be gone", async || (!is_alive(&child_pid)).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_whose_cluster_is_gone_is_killed() {
    let shell = Shell::start().await;
    let (mut holder, _stdin) = shell.hold("gate", TTL_SHORT, "echo held; read line").await;

    shell.cluster.shutdown().await;
    assert_eq!(wait_for_exit(&mut holder, SHORT_DEADLINE).await, Some(EXIT_LOCK_LOST));
}

/// Starts a TCP proxy to a member. It runs until the returned tasks are dropped.
async fn start_proxy(url: &str) -> (String, JoinSet<()>) {
    let member_addr = url.strip_prefix("http://").expect("a plain URL").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let proxy_url = format!("http://{}", listener.local_addr().expect("the proxy's address"));

    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut member = TcpStream::connect(&member_addr).await.expect("the node listens");
            connections.spawn(async move { drop(copy_bidirectional(&mut client, &mut member).await) });
        }
    });
    (proxy_url, tasks)
}

/// `lockctl` leaves 100 ms between its SIGKILL and the end of the session, so this needs a machine that
/// reacts within that time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_command_that_ignores_sigterm_is_gone_before_the_next_one_holds_the_lock() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let shell = Shell::start().await;
    let (url, proxy) = start_proxy(shell.url()).await;
    let script = "trap '' TERM; echo held; while :; do sleep 0.01; done";
    let command = lockctl(&url, &["lock", "gate", "--ttl", TTL_SHORT, "--", "sh", "-c", script]);
    let (mut holder, _stdin) = spawn_holder(command).await;

    // The command is a grandchild: `lockctl` starts a keeper process, which starts the command.
    let child_of =
        |pid: &str| std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("a child");
    let keeper_pid = child_of(&holder.id().expect("a running process").to_string());
    let command_pid = child_of(keeper_pid.trim());
    assert!(is_alive(&command_pid));

    // Cut the holder off from the cluster, so that its session expires.
    drop(proxy);
    let next_client = LockClient::connect(ClientConfig::new([shell.url()])).await.expect("a client");
    let grant = next_client
        .acquire(&["gate".to_owned()], SHORT_DEADLINE)
        .await
        .expect("the first holder's session expires");
    assert!(!is_alive(&command_pid), "the command outlived its lock");

    drop(grant);
    assert_eq!(wait_for_exit(&mut holder, SHORT_DEADLINE).await, Some(EXIT_LOCK_LOST));
}

#[ignore = "slow"]
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_that_reads_from_a_terminal_is_killed_with_its_children_as_well() {
    use std::process::Stdio;

    use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};

    // CLOEXEC: children must not inherit the pty's master side, so that it hangs up when the test ends.
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let terminal = match openpt(flags) {
        Ok(terminal) => terminal,
        Err(error) => return testkit::skip(&format!("a terminal ({error})")),
    };
    grantpt(&terminal).expect("access to the terminal");
    unlockpt(&terminal).expect("an unlocked terminal");
    let terminal_peer = ioctl_tiocgptpeer(&terminal, flags).expect("its other end");

    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pid_file = dir.path().join("grandchild");

    // The grandchild ignores SIGTERM, writes its process id atomically, and then reads the terminal.
    let script = format!(
        "exec 3<&0; (sh -c 'trap \"\" TERM; echo $$ > {0}.new; mv {0}.new {0}; exec cat <&3') & wait",
        pid_file.display()
    );
    let mut holder = shell
        .command(&["lock", "gate", "--ttl", TTL_SHORT, "--", "sh", "-c", &script])
        .stdin(Stdio::from(terminal_peer))
        .spawn()
        .expect("lockctl starts");
    let grandchild_pid =
        eventually(DEADLINE, "a grandchild", async || std::fs::read_to_string(&pid_file).ok()).await;
    assert!(is_alive(&grandchild_pid));

    shell.cluster.shutdown().await;
    assert_eq!(wait_for_exit(&mut holder, SHORT_DEADLINE).await, Some(EXIT_LOCK_LOST));
    eventually(SHORT_DEADLINE, "the grandchild to be gone", async || {
        (!is_alive(&grandchild_pid)).then_some(())
    })
    .await;
}
