//! Losing the lock terminates the command and all its descendants.

use lock_client::{ClientConfig, LockClient};
use testkit::{DEADLINE, eventually};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::{BEFORE_EXPIRY, Shell, TTL_BROKEN, TTL_SHORT, is_alive, lockctl, spawn_holder};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_command_whose_lock_is_broken_is_killed_with_its_children() {
    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pid_file = dir.path().join("child");
    // Both the shell and its child ignore SIGTERM.
    let script =
        format!("trap '' TERM; exec 3<&0; cat <&3 & echo $! > {}; echo held; wait", pid_file.display());
    let (mut holder, _input) = shell.hold("gate", TTL_BROKEN, &script).await;
    let child = std::fs::read_to_string(&pid_file).expect("the child's id");
    assert!(is_alive(&child));
    let token =
        shell.json(&["show", "gate"]).await["holder"]["fencing_token"].as_u64().expect("a token").to_string();

    let stale = shell.run(&["break", "gate", "--fencing-token", "0"]).await;
    assert_eq!(stale.status.code(), Some(1), "{stale:?}");
    let broken = shell.run(&["break", "gate", "--fencing-token", &token]).await;
    assert!(broken.status.success(), "{broken:?}");
    let status =
        tokio::time::timeout(BEFORE_EXPIRY, holder.wait()).await.expect("it ends in time").expect("it ends");
    assert_eq!(status.code(), Some(70));
    eventually(BEFORE_EXPIRY, "the child to be gone", async || (!is_alive(&child)).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_whose_cluster_is_gone_is_killed() {
    let shell = Shell::start().await;
    let (mut holder, _input) = shell.hold("gate", TTL_SHORT, "echo held; read line").await;
    shell.cluster.shutdown().await;
    let status =
        tokio::time::timeout(BEFORE_EXPIRY, holder.wait()).await.expect("it ends in time").expect("it ends");
    assert_eq!(status.code(), Some(70));
}

/// Starts a TCP proxy to a member. It runs until the returned tasks are dropped.
async fn forward(url: &str) -> (String, JoinSet<()>) {
    let node = url.strip_prefix("http://").expect("a plain URL").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let here = format!("http://{}", listener.local_addr().expect("it has an address"));
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut links = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut node = TcpStream::connect(&node).await.expect("the node listens");
            links.spawn(async move { drop(copy_bidirectional(&mut client, &mut node).await) });
        }
    });
    (here, tasks)
}

/// `lockctl` leaves 100 ms between its SIGKILL and the end of the session, so this needs a machine that
/// reacts within that time.
#[cfg_attr(target_os = "linux", thorough::only)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_command_that_ignores_sigterm_is_gone_before_the_next_one_holds_the_lock() {
    let shell = Shell::start().await;
    let (url, link) = forward(shell.url()).await;
    let script = "trap '' TERM; echo held; while :; do sleep 0.01; done";
    let command = lockctl(&url, &["lock", "gate", "--ttl", TTL_SHORT, "--", "sh", "-c", script]);
    let (mut holder, _input) = spawn_holder(command).await;
    let child_of =
        |pid: &str| std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("a child");
    let keeper = child_of(&holder.id().expect("it runs").to_string());
    let pid_of_command = child_of(keeper.trim());
    assert!(is_alive(&pid_of_command));

    drop(link);
    let next = LockClient::connect(ClientConfig::new([shell.url()])).await.expect("a client");
    let grant =
        next.acquire(&["gate".to_owned()], BEFORE_EXPIRY).await.expect("the session of the first ends");
    assert!(!is_alive(&pid_of_command), "both run under the lock");
    drop(grant);
    let status =
        tokio::time::timeout(BEFORE_EXPIRY, holder.wait()).await.expect("it ends in time").expect("it ends");
    assert_eq!(status.code(), Some(70));
}

#[thorough::only]
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_that_reads_from_a_terminal_is_killed_with_its_children_as_well() {
    use std::process::Stdio;

    use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
    // CLOEXEC: children must not inherit the pty's master side, so that it hangs up when the test ends.
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let terminal = match openpt(flags) {
        Ok(terminal) => terminal,
        Err(why) => return testkit::skip(&format!("a terminal ({why})")),
    };
    grantpt(&terminal).expect("ours");
    unlockpt(&terminal).expect("usable");
    let far_end = ioctl_tiocgptpeer(&terminal, flags).expect("its other end");

    let shell = Shell::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pid_file = dir.path().join("grandchild");
    let script = format!(
        "exec 3<&0; (sh -c 'trap \"\" TERM; echo $$ > {0}.new; mv {0}.new {0}; exec cat <&3') & wait",
        pid_file.display()
    );
    let mut holder = shell
        .command(&["lock", "gate", "--ttl", TTL_SHORT, "--", "sh", "-c", &script])
        .stdin(Stdio::from(far_end))
        .spawn()
        .expect("it runs");
    let grandchild =
        eventually(DEADLINE, "a grandchild", async || std::fs::read_to_string(&pid_file).ok()).await;
    assert!(is_alive(&grandchild));
    shell.cluster.shutdown().await;
    let status = tokio::time::timeout(BEFORE_EXPIRY, holder.wait()).await;
    assert_eq!(status.expect("in time").expect("it ends").code(), Some(70));
    eventually(BEFORE_EXPIRY, "the grandchild to be gone", async || (!is_alive(&grandchild)).then_some(()))
        .await;
}
