//! `lockctl lock NAME -- CMD…`: runs a command while a lock is held.
//!
//! The command finds the lock in its environment: `LOCK_NAME`, `LOCK_FENCING_TOKEN`.
//!
//! If keep-alives fail, the command is stopped before the session expires, and so before another client can
//! get the lock. It gets SIGTERM [`GRACE_PERIOD`] before the expiry, and SIGKILL shortly before it. If an
//! administrator breaks the lock, another client can hold it immediately; the command then gets SIGTERM, and
//! SIGKILL after [`GRACE_PERIOD`]. In both cases, only a database that checks the fencing token is safe.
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

/// The time between SIGTERM and SIGKILL, capped at a quarter of the TTL.
const GRACE_PERIOD: Duration = Duration::from_millis(500);
/// How long descendants may keep running after the command exits, for example to finish writing its log.
const LINGER: Duration = Duration::from_secs(3);
/// The default label is cut to this many characters.
const DEFAULT_LABEL_CHARS_MAX: usize = 64;
/// The longest label that the cluster accepts, as in `lock_core::limits`.
const LABEL_BYTES_MAX: usize = 128;

pub(crate) async fn run(
    mut config: ClientConfig,
    args: LockArgs,
    supervisor: Pid,
) -> anyhow::Result<ExitCode> {
    config.ttl = args.ttl;
    config.label = args.label.clone().unwrap_or_else(|| label(supervisor));
    let mut signals = Signals::listen()?;
    let client = tokio::select! {
        client = LockClient::connect(config) => client?,
        signal = interrupted(&mut signals, supervisor) => return Ok(ended_by(signal)),
    };
    let grant = tokio::select! {
        grant = client.acquire(&args.names, args.wait) => grant,
        signal = interrupted(&mut signals, supervisor) => {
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
    let code = hold(&grant, &args, &mut signals, supervisor).await;
    // Closing the session releases the lock before this process exits.
    drop(grant);
    client.close().await;
    code
}

/// Waits for a signal, or for the supervisor's death, which is reported as SIGKILL.
async fn interrupted(signals: &mut Signals, supervisor: Pid) -> Signal {
    tokio::select! {
        signal = signals.next() => signal,
        () = keeper::supervisor_exited(supervisor) => Signal::KILL,
    }
}

/// Runs the command, and returns when none of its processes is left.
async fn hold(
    grant: &Grant,
    args: &LockArgs,
    signals: &mut Signals,
    supervisor: Pid,
) -> anyhow::Result<ExitCode> {
    process_tree::adopt_orphans()?;
    let mut child_ended = signal(SignalKind::child())?;
    let command = match start(grant, args) {
        Ok(command) => command,
        Err(error) => {
            errln!("lockctl: {}: {error}", args.command[0].display());
            return Ok(ExitCode::from(if error.kind() == ErrorKind::NotFound { 127 } else { 126 }));
        }
    };
    let grace_period = GRACE_PERIOD.min(args.ttl / 4);
    let watching = async {
        // From now on, Ctrl-Z, a closed terminal and a kill of the whole job do not reach this process.
        setsid()?;
        loop {
            tokio::select! {
                _ = child_ended.recv() => if let Some(status) = process_tree::status_of(command)? {
                    let why = tokio::select! {
                        _ = timeout(LINGER, all_ended(&mut child_ended)) => "the command has ended",
                        () = ends_within(grant, grace_period) => why_lost(grant),
                        _ = interrupted(signals, supervisor) => "interrupted",
                    };
                    return io::Result::Ok((exit_code(status), why));
                },
                () = ends_within(grant, grace_period) => return Ok((ExitCode::from(70), why_lost(grant))),
                () = keeper::supervisor_exited(supervisor) => return Ok((ended_by(Signal::KILL), "killed")),
                // This fails if the command runs as another user. It keeps the lock then.
                signal = signals.next() => {
                    let _ = kill_process(command, signal);
                }
            }
        }
    };
    let ended = watching.await;

    let were_left = process_tree::has_children();
    // Reserve a fifth of the grace period for SIGKILL to take effect. Block on another thread, so that this
    // one can keep the session alive.
    let grace = grace_period.min(time_left(grant).saturating_sub(grace_period / 5));
    spawn_blocking(move || process_tree::terminate(grace, &[])).await?;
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
        .env_remove(keeper::SUPERVISOR_VAR);
    command.spawn().map(|child| Pid::from_child(&child))
}

/// Waits until the lock is lost, or has only `grace_period` left because no keep-alive succeeds.
async fn ends_within(grant: &Grant, grace_period: Duration) {
    while let Some(left) = time_left(grant).checked_sub(grace_period).filter(|left| !left.is_zero()) {
        if timeout(left, grant.lost()).await.is_ok() {
            return;
        }
    }
}

fn time_left(grant: &Grant) -> Duration {
    grant.deadline().saturating_duration_since(Instant::now())
}

/// Returns the exit code that shells report for a process killed by `signal`.
fn ended_by(signal: Signal) -> ExitCode {
    ExitCode::from(u8::try_from(128 + signal.as_raw()).unwrap_or(1))
}

fn label(supervisor: Pid) -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let user = std::env::var("USER").unwrap_or_else(|_| "lockctl".to_owned());
    let label = format!("{user}@{host} pid {}", supervisor.as_raw_nonzero());
    truncate_label(&label)
}

/// Applies both length limits. A character takes up to four bytes, so counting characters is not enough.
fn truncate_label(label: &str) -> String {
    let end = label.floor_char_boundary(LABEL_BYTES_MAX);
    label[..end].chars().take(DEFAULT_LABEL_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_label_is_cut_to_64_characters_and_128_bytes() {
        assert_eq!(truncate_label("ana@host pid 7"), "ana@host pid 7");
        assert_eq!(truncate_label(&"x".repeat(200)), "x".repeat(64));
        // These characters take three and four bytes.
        assert_eq!(truncate_label(&"鍵".repeat(64)), "鍵".repeat(42));
        assert_eq!(truncate_label(&"🎟".repeat(64)), "🎟".repeat(32));
    }
}
