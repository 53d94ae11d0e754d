//! `lockctl lock NAME -- CMD…`: runs a command while a lock is held.
//!
//! The command finds the lock in its environment: `LOCK_NAME`, `LOCK_FENCING_TOKEN`.
//!
//! If keep-alives fail, the command is stopped before the session expires, and so before another client can
//! get the lock. It gets SIGTERM [`GRACE_PERIOD`] before the expiry, and SIGKILL shortly before it. If an
//! administrator breaks the lock, another client can hold it immediately; the command then gets SIGTERM, and
//! SIGKILL after [`GRACE_PERIOD`]. In both cases, only a database that checks the fencing token is safe.
//!
//! This code runs in the *keeper*, a child of the `lockctl` process that the shell started, the *supervisor*
//! (see `keeper.rs`). The command stays in the process group of `lockctl`, so it can use the terminal as
//! usual. The lock is released when the command and all its descendants have ended. Descendants that remain
//! after the command get [`LINGER`] to end by themselves, and are then stopped.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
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
use crate::signals::Signals;
use crate::{exit, keeper, process_tree};

/// The time between SIGTERM and SIGKILL, capped at a quarter of the TTL.
const GRACE_PERIOD: Duration = Duration::from_millis(500);
/// How long descendants may keep running after the command exits, for example to finish writing its log.
const LINGER: Duration = Duration::from_secs(3);
const DEFAULT_LABEL_CHARS_MAX: usize = 64;
/// The longest label that the cluster accepts, as in `lock_core::limits`.
const LABEL_BYTES_MAX: usize = 128;

/// Acquires the lock, runs the command and releases the lock.
pub(crate) async fn run(
    mut config: ClientConfig,
    args: LockArgs,
    supervisor: Pid,
) -> anyhow::Result<ExitCode> {
    config.ttl = args.ttl;
    config.label = args.label.clone().unwrap_or_else(|| default_label(supervisor));
    let mut signals = Signals::listen()?;

    let client = tokio::select! {
        client = LockClient::connect(config) => client?,
        signal = interrupted(&mut signals, supervisor) => return Ok(exit::from_signal(signal)),
    };

    let acquire_result = tokio::select! {
        result = client.acquire(&args.names, args.wait) => result,
        signal = interrupted(&mut signals, supervisor) => {
            // The acquire was dropped. Closing the session removes it from the queue.
            client.close().await;
            return Ok(exit::from_signal(signal));
        }
    };
    let grant = match acquire_result {
        Ok(grant) => grant,
        Err(error) => {
            client.close().await;
            return Err(error).with_context(|| format!("locking {}", args.names.join(", ")));
        }
    };

    let code = run_command(&grant, &args, &mut signals, supervisor).await;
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
async fn run_command(
    grant: &Grant,
    args: &LockArgs,
    signals: &mut Signals,
    supervisor: Pid,
) -> anyhow::Result<ExitCode> {
    process_tree::adopt_orphans()?;
    let mut sigchld = signal(SignalKind::child())?;
    let command = match start_command(grant, args) {
        Ok(command) => command,
        Err(error) => {
            let program = Path::new(&args.command[0]);
            errln!("lockctl: {}: {}", program.display(), describe_start_error(program, &error));
            let code = match error.kind() {
                ErrorKind::NotFound => exit::COMMAND_NOT_FOUND,
                _ => exit::COMMAND_NOT_EXECUTABLE,
            };
            return Ok(ExitCode::from(code));
        }
    };

    let grace_period = GRACE_PERIOD.min(args.ttl / 4);
    let outcome = watch_command(command, grant, grace_period, &mut sigchld, signals, supervisor).await;

    // Stop the remaining processes even if watching failed.
    let had_remaining_processes = process_tree::has_children();
    // Reserve a fifth of the grace period for SIGKILL to take effect.
    let kill_margin = grace_period / 5;
    let kill_after = grace_period.min(time_left(grant).saturating_sub(kill_margin));
    // Block on another thread, so that this one can keep the session alive.
    spawn_blocking(move || process_tree::terminate(kill_after, &[])).await?;

    let Outcome { code, reason } = outcome?;
    if had_remaining_processes {
        errln!("lockctl: {reason}; stopped the command's remaining processes");
    }
    Ok(code)
}

/// How a command's time under the lock ended.
struct Outcome {
    code: ExitCode,
    /// Tells the user why any remaining processes were stopped.
    reason: &'static str,
}

/// Forwards signals to the command until it exits, the lock is lost or about to expire, or the supervisor
/// dies. If the command exits, also waits up to [`LINGER`] for its descendants.
async fn watch_command(
    command: Pid,
    grant: &Grant,
    grace_period: Duration,
    sigchld: &mut unix::Signal,
    signals: &mut Signals,
    supervisor: Pid,
) -> io::Result<Outcome> {
    // From now on, Ctrl-Z, a closed terminal and a kill of the whole job no longer reach the keeper.
    setsid()?;

    let status = loop {
        tokio::select! {
            _ = sigchld.recv() => {
                if let Some(status) = process_tree::try_wait(command)? {
                    break status;
                }
            }
            () = lost_or_expiring(grant, grace_period) => {
                return Ok(Outcome { code: ExitCode::from(exit::LOCK_LOST), reason: loss_reason(grant) });
            }
            () = keeper::supervisor_exited(supervisor) => {
                return Ok(Outcome { code: exit::from_signal(Signal::KILL), reason: "killed" });
            }
            signal = signals.next() => {
                // This fails if the command runs as another user. The command then keeps the lock.
                let _ = kill_process(command, signal);
            }
        }
    };

    let reason = tokio::select! {
        _ = timeout(LINGER, descendants_exited(sigchld)) => "the command has ended",
        () = lost_or_expiring(grant, grace_period) => loss_reason(grant),
        _ = interrupted(signals, supervisor) => "interrupted",
    };
    Ok(Outcome { code: exit::from_status(status), reason })
}

fn loss_reason(grant: &Grant) -> &'static str {
    if grant.is_broken() {
        "the lock is lost (an administrator broke it)"
    } else {
        "the lock is lost (the lock cluster is not responding)"
    }
}

/// Waits until this process has no descendants.
async fn descendants_exited(sigchld: &mut unix::Signal) {
    while process_tree::has_children() {
        sigchld.recv().await;
    }
}

fn start_command(grant: &Grant, args: &LockArgs) -> io::Result<Pid> {
    match spawn(grant, &args.command) {
        // A script without `#!`. As with `flock` and `env`, the shell runs it.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
            let shell = ["/bin/sh", "-c", r#"exec "$@""#, "lockctl"].map(OsString::from);
            spawn(grant, &[&shell, &args.command[..]].concat())
        }
        result => result,
    }
}

/// Spawns `argv` with the lock's names and fencing token in its environment.
fn spawn(grant: &Grant, argv: &[OsString]) -> io::Result<Pid> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(&argv[0]);
    command
        .args(&argv[1..])
        .env("LOCK_NAME", grant.names().join(","))
        .env("LOCK_FENCING_TOKEN", grant.fencing_token().to_string())
        .env_remove(keeper::SUPERVISOR_VAR);
    command.spawn().map(|child| Pid::from_child(&child))
}

/// Explains why `program` did not start. The system reports a missing interpreter as a missing program.
fn describe_start_error(program: &Path, error: &io::Error) -> String {
    /// Linux reads no more of a `#!` line.
    const SHEBANG_BYTES_MAX: u64 = 256;

    let file = if program.components().count() > 1 {
        Some(program.to_owned()).filter(|file| file.is_file())
    } else {
        let path = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&path).map(|dir| dir.join(program)).find(|file| file.is_file())
    };
    let Some(file) = file.filter(|_| error.kind() == ErrorKind::NotFound) else { return error.to_string() };

    let mut start = Vec::new();
    // If the file is unreadable, the message only lacks the line.
    let _ = File::open(file).and_then(|file| file.take(SHEBANG_BYTES_MAX).read_to_end(&mut start));
    let summary = "the file exists, but its interpreter does not";
    match String::from_utf8_lossy(&start).split('\n').next().filter(|line| line.starts_with("#!")) {
        // The quoted form reveals the carriage return of a Windows line ending.
        Some(line) => format!("{summary}. Install it, or correct the first line: {line:?}"),
        None => format!("{summary}. It may have been built for another system"),
    }
}

/// Waits until the lock is lost, or has only `grace_period` left because no keep-alive succeeds.
async fn lost_or_expiring(grant: &Grant, grace_period: Duration) {
    // Each successful keep-alive moves the deadline, so read it again after every wait.
    loop {
        let until_grace_period = time_left(grant).saturating_sub(grace_period);
        if until_grace_period.is_zero() {
            return;
        }
        let is_lost = timeout(until_grace_period, grant.lost()).await.is_ok();
        if is_lost {
            return;
        }
    }
}

/// Returns how long the lock lasts without another keep-alive.
fn time_left(grant: &Grant) -> Duration {
    grant.deadline().saturating_duration_since(Instant::now())
}

/// Returns the session label to use without `--label`: the user, host and process id.
fn default_label(supervisor: Pid) -> String {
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
