//! `list`, `show` and `break`: inspect locks, and force their release. Also has two formatting helpers that
//! other commands share.

use std::process::ExitCode;
use std::time::Duration;

use kit_output::errln;
use kit_text::input::without_password;
use lock_api::Lock;
use lock_client::ClusterClient;

use crate::out::{print_json, print_line, print_text};
use crate::table::{Table, or_dash, printable};

/// Prints up to `limit` locks whose names start with `prefix`.
pub(crate) async fn list(
    cluster: &ClusterClient,
    prefix: &str,
    limit: usize,
    json: bool,
) -> anyhow::Result<ExitCode> {
    let list = cluster.locks(prefix, limit).await?;
    if list.locks.len() >= limit {
        errln!("there may be more locks than these {limit}: raise --limit, or use --prefix");
    }
    if json {
        print_json(&list)?;
        return Ok(ExitCode::SUCCESS);
    }

    let mut table = Table::new("name token held holder waiters");
    for lock in &list.locks {
        table.row(lock_row(lock));
    }
    print_text(table)?;
    Ok(ExitCode::SUCCESS)
}

fn lock_row(lock: &Lock) -> [String; 5] {
    let holder = lock.holder.as_ref();
    [
        lock.name.clone(),
        or_dash(holder.map(|holder| holder.fencing_token)),
        or_dash(holder.map(|holder| format_age(holder.held_ms))),
        or_dash(holder.map(|holder| &holder.label)),
        lock.waiters_total.to_string(),
    ]
}

/// Prints a lock's holder and waiters. Returns a failure code if the lock is free.
pub(crate) async fn show(cluster: &ClusterClient, name: &str, json: bool) -> anyhow::Result<ExitCode> {
    let Some(lock) = cluster.lock(name).await? else {
        errln!("{} is free", printable(name));
        return Ok(ExitCode::FAILURE);
    };
    if json {
        print_json(&lock)?;
        return Ok(ExitCode::SUCCESS);
    }

    match &lock.holder {
        Some(holder) => print_line(format_args!(
            "{} has been held by {} for {} with fencing token {}",
            printable(&lock.name),
            printable(&holder.label),
            format_age(holder.held_ms),
            holder.fencing_token
        ))?,
        None => print_line(format_args!("{} is about to be granted", printable(&lock.name)))?,
    }

    if !lock.waiters.is_empty() {
        let mut table = Table::new("place waiter");
        for (index, waiter) in lock.waiters.iter().enumerate() {
            table.row([(index + 1).to_string(), waiter.label.clone()]);
        }
        print_text(format_args!("\n{table}"))?;

        // The cluster limits how many waiters a response lists.
        let unlisted = lock.waiters_total.saturating_sub(lock.waiters.len());
        if unlisted > 0 {
            print_line(format_args!("and {unlisted} more"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Takes a lock from its holder, provided that it is still held with `fencing_token`.
pub(crate) async fn break_lock(
    cluster: &ClusterClient,
    name: &str,
    fencing_token: u64,
    json: bool,
) -> anyhow::Result<ExitCode> {
    let broken = cluster.break_lock(name, fencing_token).await?;
    if json {
        print_json(&broken)?;
    } else {
        print_line(format_args!(
            "broke lock {}, which was held with fencing token {fencing_token}",
            printable(name)
        ))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Redacts the password of every URL in a message.
pub(crate) fn redact_passwords(message: &str) -> String {
    let redact = |word: &str| if word.contains("://") { without_password(word) } else { word.to_owned() };
    message.split(' ').map(redact).collect::<Vec<_>>().join(" ")
}

/// Formats an elapsed time in whole milliseconds, seconds or minutes, rounding down.
pub(crate) fn format_age(ms: u64) -> String {
    match Duration::from_millis(ms).as_secs() {
        0 => format!("{ms} ms"),
        seconds @ 1..=119 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    }
}
