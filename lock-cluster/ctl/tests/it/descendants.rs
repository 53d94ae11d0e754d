//! No process of a command outlives the lock, and the command has the terminal that it would have without
//! `lockctl`.
//!
//! `lockctl lock` runs as two processes. The one that the shell starts spawns the *keeper*, which holds the
//! lock and is the command's parent.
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

use crate::{SHORT_DEADLINE, Shell, TTL_LONG, is_alive};

/// A TTL short enough to wait out, but long enough to survive the job's startup and a two-second stall just
/// before a keep-alive.
const TTL_EXPIRING: &str = "5s";
/// A script that starts a daemon (orphaned, in its own session, ignoring SIGTERM), then waits for a line of
/// input. It writes the process ids to the files `keeper` and `daemon`.
const DAEMON_SCRIPT: &str =
    "echo $PPID >keeper; (setsid sh -c 'trap \"\" TERM; echo $$ >daemon; exec sleep 60' &); read line";
const CTRL_C: &str = "\x03";

/// `lockctl lock` in a new terminal and a new folder.
struct Job {
    lockctl: Child,
    /// The terminal's master side. Writing to it types keys, and dropping it hangs up.
    keyboard: Option<File>,
    dir: TempDir,
}

impl Job {
    /// Runs `script` under the lock `name`. `redirection` is shell syntax that applies to `lockctl`.
    fn start(shell: &Shell, name: &str, ttl: &str, redirection: &str, script: &str) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let terminal = openpt(flags).expect("a terminal");
        grantpt(&terminal).and_then(|()| unlockpt(&terminal)).expect("an unlocked terminal");

        let dir = tempfile::tempdir().expect("a folder");
        let exec = format!("exec \"$@\" {redirection}");
        // Reset ignored signals, and start a session that has the new terminal as its controlling terminal.
        let wrapper = ["env", "--default-signal", "setsid", "--ctty", "sh", "-c", &exec, "sh"];
        let mut command =
            shell.wrapped_command(&wrapper, &["lock", name, "--ttl", ttl, "--", "sh", "-c", script]);
        command.current_dir(&dir).stdin(ioctl_tiocgptpeer(&terminal, flags).expect("the terminal's peer"));
        Self { lockctl: command.spawn().expect("lockctl starts"), keyboard: Some(terminal.into()), dir }
    }

    /// Waits until the script has written a complete line to `file`, and returns it.
    async fn wait_for_line(&self, file: &str) -> String {
        let read =
            async || fs::read_to_string(self.dir.path().join(file)).ok().filter(|text| text.ends_with('\n'));
        eventually(DEADLINE, file, read).await
    }

    /// Waits until the keeper has left the job's process group, which it does right after it has started the
    /// command.
    async fn wait_for_keeper(&self) -> Pid {
        let keeper = parse_pid(&self.wait_for_line("keeper").await);
        eventually(DEADLINE, "the keeper", async || {
            getpgid(Some(keeper)).ok().filter(|group| *group == keeper)
        })
        .await
    }

    fn press(&self, keys: &str) {
        self.keyboard
            .as_ref()
            .expect("an open terminal")
            .write_all(keys.as_bytes())
            .expect("the keys are sent");
    }

    fn pid(&self) -> Pid {
        parse_pid(&self.lockctl.id().expect("a running process").to_string())
    }

    async fn exit_code(&mut self) -> Option<i32> {
        timeout(DEADLINE, self.lockctl.wait()).await.expect("in time").expect("lockctl exits").code()
    }
}

fn parse_pid(text: &str) -> Pid {
    text.trim().parse().ok().and_then(Pid::from_raw).expect("a process id")
}

async fn connect(shell: &Shell) -> LockClient {
    LockClient::connect(ClientConfig::new([shell.url()])).await.expect("a client")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn however_a_job_ends_its_processes_exit_before_the_next_grant() {
    /// Ends a job, given its keeper's process id.
    type EndJob = fn(&mut Job, Pid);

    // (the name of the case and its lock, the session's TTL, how the job ends)
    let cases: [(&str, &str, EndJob); 7] = [
        ("the command exits", TTL_LONG, |job, _| job.press("\n")),
        ("Ctrl-C", TTL_LONG, |job, _| job.press(CTRL_C)),
        ("the terminal closes", TTL_LONG, |job, _| job.keyboard = None),
        ("kill", TTL_LONG, |job, _| kill_process(job.pid(), Signal::TERM).expect("sent")),
        ("kill -9", TTL_LONG, |job, _| kill_process(job.pid(), Signal::KILL).expect("sent")),
        ("kill -9 of the group", TTL_LONG, |job, _| {
            kill_process_group(job.pid(), Signal::KILL).expect("sent")
        }),
        // A killed keeper cannot close the session, so this case must wait for it to expire.
        ("kill -9 of the keeper", TTL_EXPIRING, |_, keeper| {
            kill_process(keeper, Signal::KILL).expect("sent")
        }),
    ];

    let shell = Shell::start().await;
    let next_client = connect(&shell).await;
    join_all(cases.map(async |(name, ttl, end_job)| {
        let mut job = Job::start(&shell, name, ttl, "", DAEMON_SCRIPT);
        let daemon = job.wait_for_line("daemon").await;
        let keeper = job.wait_for_keeper().await;
        assert!(is_alive(&daemon));

        end_job(&mut job, keeper);
        let _grant = next_client.acquire(&[name.to_owned()], SHORT_DEADLINE).await.expect(name);
        assert!(!is_alive(&daemon), "{name}: a process has survived");
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_stopped_job_keeps_its_lock() {
    let shell = Shell::start().await;
    let mut job = Job::start(&shell, "gate", TTL_EXPIRING, "", DAEMON_SCRIPT);
    job.wait_for_keeper().await;

    // While the job is stopped, another client waits for longer than the TTL.
    kill_process_group(job.pid(), Signal::STOP).expect("sent");
    let result = connect(&shell).await.acquire(&["gate".to_owned()], Duration::from_secs(6)).await;
    kill_process_group(job.pid(), Signal::CONT).expect("sent");
    assert_eq!(result.err(), Some(LockError::WaitTimeout));

    job.press("\n");
    assert_eq!(job.exit_code().await, Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn with_any_stdin_a_command_can_read_the_terminal_and_gets_each_signal_once() {
    let shell = Shell::start().await;

    // The script copies a word from the terminal to a file, then counts SIGINTs. On SIGTERM, it exits with
    // the count.
    let script = "n=0; trap 'n=$((n+1)); echo >signal-$n' INT; trap 'exit $n' TERM; \
        read word </dev/tty; echo $word >word; while :; do sleep 30 & wait; done";
    for redirection in ["</dev/null", ""] {
        let mut job = Job::start(&shell, "gate", TTL_LONG, redirection, script);
        job.press("yes\n");
        assert_eq!(job.wait_for_line("word").await, "yes\n");

        // Send the `kill` first, because the kernel would merge it with a Ctrl-C that `lockctl` has not
        // handled yet.
        kill_process(job.pid(), Signal::INT).expect("sent");
        job.wait_for_line("signal-1").await;
        job.press(CTRL_C);
        job.wait_for_line("signal-2").await;
        kill_process(job.pid(), Signal::TERM).expect("sent");
        assert_eq!(job.exit_code().await, Some(2), "the number of SIGINTs");
    }
}
