//! `lockctl lock NAME -- CMD…`: runs a command while a lock is held.
//!
//! The command finds the lock in its environment: `LOCK_NAME`, `LOCK_FENCING_TOKEN`.
//!
//! If no keep-alive succeeds, the command is stopped before the session ends, and so before another client
//! can hold the lock: with SIGTERM [`NOTICE`] before the end, and SIGKILL shortly before it. A lock that an
//! administrator breaks has another holder at once; then the command gets SIGTERM, and SIGKILL after
//! [`NOTICE`]. In both cases only a database that checks the fencing token is safe.
//!
//! This code runs in the keeper (`keeper.rs`). The command stays in the process group of `lockctl`, so it
//! uses the terminal as it would alone. The lock is released when the command and all its descendants have
//! ended. Descendants that remain after the command get [`LINGER`] to end by themselves, and are then
//! stopped.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::Context;
use kit_output::errln;
use lock_client::{ClientConfig, Grant, LockClient};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, setsid};
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::args::LockArgs;
use crate::signals::{Signals, exit_code};
use crate::{keeper, process_tree};

/// The time between SIGTERM and SIGKILL; a quarter of the time to live if that is less.
const NOTICE: Duration = Duration::from_millis(500);
/// How long the command's processes may continue after its end. For example, a filter still writes the end of
/// its log.
const LINGER: Duration = Duration::from_secs(3);

pub(crate) async fn run(mut config: ClientConfig, args: LockArgs, owner: Pid) -> anyhow::Result<ExitCode> {
    config.ttl = args.ttl;
    config.label = args.label.clone().unwrap_or_else(|| label(owner));
    let mut signals = Signals::listen()?;
    let client = tokio::select! {
        client = LockClient::connect(config) => client?,
        signal = interrupted(&mut signals, owner) => return Ok(ended_by(signal)),
    };
    let grant = tokio::select! {
        grant = client.acquire(&args.names, args.wait) => grant,
        signal = interrupted(&mut signals, owner) => {
            // The acquire was dropped. Closing the session removes it from the queue.
            client.close().await;
            return Ok(ended_by(signal));
        }
    };
    let grant = match grant {
        Ok(grant) => grant,
        Err(error) => {
            client.close().await;
            return Err(error).with_context(|| format!("locking {}", args.names.join(", ")));
        }
    };
    let code = hold(&grant, &args, &mut signals, owner).await;
    // Closing the session releases the lock before this process exits.
    drop(grant);
    client.close().await;
    code
}

/// Waits for a reason to give up before the command has started.
async fn interrupted(signals: &mut Signals, owner: Pid) -> Signal {
    tokio::select! {
        signal = signals.next() => signal,
        () = keeper::outlived(owner) => Signal::KILL,
    }
}

/// Runs the command, and returns when none of its processes is left.
async fn hold(grant: &Grant, args: &LockArgs, signals: &mut Signals, owner: Pid) -> anyhow::Result<ExitCode> {
    process_tree::adopt_orphans()?;
    let mut child_ended = signal(SignalKind::child())?;
    let command = match start(grant, args) {
        Ok(command) => command,
        Err(error) => {
            errln!("lockctl: {}: {error}", args.command[0].display());
            return Ok(ExitCode::from(if error.kind() == ErrorKind::NotFound { 127 } else { 126 }));
        }
    };
    let notice = NOTICE.min(args.ttl / 4);
    let watching = async {
        // From now on, Ctrl-Z, a closed terminal and a kill of the whole job do not reach this process.
        setsid()?;
        loop {
            tokio::select! {
                _ = child_ended.recv() => if let Some(status) = process_tree::status_of(command)? {
                    let why = tokio::select! {
                        _ = timeout(LINGER, all_ended(&mut child_ended)) => "the command has ended",
                        () = ends_within(grant, notice) => why_lost(grant),
                        _ = interrupted(signals, owner) => "interrupted",
                    };
                    return io::Result::Ok((exit_code(status), why));
                },
                () = ends_within(grant, notice) => return Ok((ExitCode::from(70), why_lost(grant))),
                () = keeper::outlived(owner) => return Ok((ended_by(Signal::KILL), "killed")),
                // This fails if the command runs as another user. It keeps the lock then.
                signal = signals.next() => {
                    let _ = kill_process(command, signal);
                }
            }
        }
    };
    let ended = watching.await;

    let were_left = process_tree::has_children();
    // A fifth of the notice remains for SIGKILL to take effect. This thread continues to keep the session
    // alive.
    let grace = notice.min(time_left(grant).saturating_sub(notice / 5));
    spawn_blocking(move || process_tree::end(grace, &[])).await?;
    let (code, why) = ended?;
    if were_left {
        errln!("lockctl: {why}; stopped the command's remaining processes");
    }
    Ok(code)
}

fn why_lost(grant: &Grant) -> &'static str {
    match grant.is_broken() {
        true => "the lock is lost (an administrator broke it)",
        false => "the lock is lost (the lock cluster is not responding)",
    }
}

/// Waits until this process has no descendants.
async fn all_ended(child_ended: &mut unix::Signal) {
    while process_tree::has_children() {
        child_ended.recv().await;
    }
}

fn start(grant: &Grant, args: &LockArgs) -> io::Result<Pid> {
    match spawn(grant, &args.command) {
        // A script without `#!`. As with `flock` and `env`, the shell runs it.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
            let shell = ["/bin/sh", "-c", r#"exec "$@""#, "lockctl"].map(OsString::from);
            spawn(grant, &[&shell, &args.command[..]].concat())
        }
        started => started,
    }
}

fn spawn(grant: &Grant, words: &[OsString]) -> io::Result<Pid> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .env("LOCK_NAME", grant.names().join(","))
        .env("LOCK_FENCING_TOKEN", grant.fencing_token().to_string())
        .env_remove(keeper::OWNER);
    command.spawn().map(|child| Pid::from_child(&child))
}

/// Waits until the lock is lost, or has only `notice` left because no keep-alive succeeds.
async fn ends_within(grant: &Grant, notice: Duration) {
    while let Some(left) = time_left(grant).checked_sub(notice).filter(|left| !left.is_zero()) {
        if timeout(left, grant.lost()).await.is_ok() {
            return;
        }
    }
}

fn time_left(grant: &Grant) -> Duration {
    grant.deadline().saturating_duration_since(Instant::now())
}

/// The exit code of a process that a signal has ended.
fn ended_by(signal: Signal) -> ExitCode {
    ExitCode::from(u8::try_from(128 + signal.as_raw()).unwrap_or(1))
}

fn label(owner: Pid) -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let user = std::env::var("USER").unwrap_or_else(|_| "lockctl".to_owned());
    let label = format!("{user}@{host} pid {}", owner.as_raw_nonzero());
    label.chars().take(64).collect()
}
