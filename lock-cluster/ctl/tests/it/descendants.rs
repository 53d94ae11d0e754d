//! No process of a command outlives the lock, and the command has the terminal that it would have without
//! `lockctl`.
#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::io::Write as _;
use std::time::Duration;

use futures::future::join_all;
use lock_client::{ClientConfig, LockClient, LockError};
use rustix::process::{Pid, Signal, getpgid, kill_process, kill_process_group};
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use tempfile::TempDir;
use testkit::{DEADLINE, eventually};
use tokio::process::Child;
use tokio::time::timeout;

use crate::{BEFORE_EXPIRY, Shell, TTL_LONG, is_alive};

/// A TTL short enough to wait out, but long enough to survive the job's startup and a two-second stall just
/// before a keep-alive.
const TTL: &str = "5s";
/// A script that starts a daemon (orphaned, in its own session, ignoring SIGTERM), then waits for a line of
/// input.
const WITH_DAEMON: &str =
    "echo $PPID >keeper; (setsid sh -c 'trap \"\" TERM; echo $$ >daemon; exec sleep 60' &); read line";

/// `lockctl lock` in a new terminal and a new folder.
struct Job {
    lockctl: Child,
    keyboard: Option<File>,
    dir: TempDir,
}

impl Job {
    fn start(shell: &Shell, name: &str, ttl: &str, redirection: &str, script: &str) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let terminal = openpt(flags).expect("a terminal");
        grantpt(&terminal).and_then(|()| unlockpt(&terminal)).expect("it is usable");
        let (dir, exec) = (tempfile::tempdir().expect("a folder"), format!("exec \"$@\" {redirection}"));
        let wrapper = ["env", "--default-signal", "setsid", "--ctty", "sh", "-c", &exec, "sh"];
        let mut command =
            shell.wrapped_command(&wrapper, &["lock", name, "--ttl", ttl, "--", "sh", "-c", script]);
        command.current_dir(&dir).stdin(ioctl_tiocgptpeer(&terminal, flags).expect("its other end"));
        Self { lockctl: command.spawn().expect("it runs"), keyboard: Some(terminal.into()), dir }
    }

    /// Waits for a line in a file.
    async fn read(&self, file: &str) -> String {
        let read =
            async || fs::read_to_string(self.dir.path().join(file)).ok().filter(|text| text.ends_with('\n'));
        eventually(DEADLINE, file, read).await
    }

    /// Waits until the keeper has left the job's process group, which it does right after it has started the
    /// command.
    async fn keeper(&self) -> Pid {
        let keeper = pid(&self.read("keeper").await);
        eventually(DEADLINE, "the keeper", async || {
            getpgid(Some(keeper)).ok().filter(|group| *group == keeper)
        })
        .await
    }

    fn press(&self, keys: &str) {
        self.keyboard.as_ref().expect("it is open").write_all(keys.as_bytes()).expect("typed");
    }

    fn pid(&self) -> Pid {
        pid(&self.lockctl.id().expect("it runs").to_string())
    }

    async fn exit_code(&mut self) -> Option<i32> {
        timeout(DEADLINE, self.lockctl.wait()).await.expect("in time").expect("it ends").code()
    }
}

fn pid(text: &str) -> Pid {
    text.trim().parse().ok().and_then(Pid::from_raw).expect("a process id")
}

async fn client(shell: &Shell) -> LockClient {
    LockClient::connect(ClientConfig::new([shell.url()])).await.expect("a client")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn however_a_job_ends_its_processes_exit_before_the_next_grant() {
    type Ending = fn(&mut Job, Pid);
    let endings: [(&str, Ending); 7] = [
        ("the command exits", |job, _| job.press("\n")),
        ("Ctrl-C", |job, _| job.press("\x03")),
        ("the terminal closes", |job, _| job.keyboard = None),
        ("kill", |job, _| kill_process(job.pid(), Signal::TERM).expect("sent")),
        ("kill -9", |job, _| kill_process(job.pid(), Signal::KILL).expect("sent")),
        ("kill -9 of the group", |job, _| kill_process_group(job.pid(), Signal::KILL).expect("sent")),
        ("kill -9 of the keeper", |_, keeper| kill_process(keeper, Signal::KILL).expect("sent")),
    ];
    let shell = Shell::start().await;
    let next = client(&shell).await;
    join_all(endings.map(async |(name, end)| {
        // A killed keeper cannot close the session, so that case must wait for it to expire.
        let ttl = if name == "kill -9 of the keeper" { TTL } else { TTL_LONG };
        let mut job = Job::start(&shell, name, ttl, "", WITH_DAEMON);
        let (daemon, keeper) = (job.read("daemon").await, job.keeper().await);
        assert!(is_alive(&daemon));
        end(&mut job, keeper);
        let _grant = next.acquire(&[name.to_owned()], BEFORE_EXPIRY).await.expect(name);
        assert!(!is_alive(&daemon), "{name}: a process has survived");
    }))
    .await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_job_keeps_its_lock() {
    let shell = Shell::start().await;
    let mut job = Job::start(&shell, "gate", TTL, "", WITH_DAEMON);
    job.keeper().await;
    kill_process_group(job.pid(), Signal::STOP).expect("sent");
    let longer_than_ttl = client(&shell).await.acquire(&["gate".to_owned()], Duration::from_secs(6)).await;
    kill_process_group(job.pid(), Signal::CONT).expect("sent");
    assert_eq!(longer_than_ttl.err(), Some(LockError::WaitTimeout));
    job.press("\n");
    assert_eq!(job.exit_code().await, Some(0));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_any_stdin_a_command_can_read_the_terminal_and_gets_each_signal_once() {
    let shell = Shell::start().await;
    let script = "n=0; trap 'n=$((n+1)); echo >signal-$n' INT; trap 'exit $n' TERM; \
        read word </dev/tty; echo $word >word; while :; do sleep 30 & wait; done";
    for redirection in ["</dev/null", ""] {
        let mut job = Job::start(&shell, "gate", TTL_LONG, redirection, script);
        job.press("yes\n");
        assert_eq!(job.read("word").await, "yes\n");
        // In this order: the kernel would merge the `kill` with a Ctrl-C that `lockctl` has not handled yet.
        kill_process(job.pid(), Signal::INT).expect("sent");
        job.read("signal-1").await;
        job.press("\x03");
        job.read("signal-2").await;
        kill_process(job.pid(), Signal::TERM).expect("sent");
        assert_eq!(job.exit_code().await, Some(2));
    }
}
