//! `list`, `show`, `break` and `status`.

use std::process::ExitCode;
use std::time::Duration;

use futures::future::join_all;
use kit_output::errln;
use kit_text::input::without_password;
use lock_api::{ClusterStatus, Lock, NodeStatus, Role, RoundTrip};
use lock_client::{ClusterClient, LockError};

use crate::out::{say, say_json, say_line};
use crate::table::{Table, known, printable};

pub(crate) async fn list(
    cluster: &ClusterClient,
    prefix: &str,
    limit: usize,
    json: bool,
) -> anyhow::Result<ExitCode> {
    let list = cluster.locks(prefix, limit).await?;
    if json {
        say_json(&list)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = Table::new("name token held holder waiters");
    for lock in &list.locks {
        table.row(row(lock));
    }
    say(table)?;
    Ok(ExitCode::SUCCESS)
}

fn row(lock: &Lock) -> [String; 5] {
    let holder = lock.holder.as_ref();
    let dash = || "-".to_owned();
    [
        lock.name.clone(),
        known(holder.map(|holder| holder.fencing_token)),
        holder.map_or_else(dash, |holder| age(holder.held_ms)),
        holder.map_or_else(dash, |holder| holder.label.clone()),
        lock.waiters_total.to_string(),
    ]
}

pub(crate) async fn show(cluster: &ClusterClient, name: &str, json: bool) -> anyhow::Result<ExitCode> {
    let Some(lock) = cluster.lock(name).await? else {
        errln!("{} is free", printable(name));
        return Ok(ExitCode::FAILURE);
    };
    if json {
        say_json(&lock)?;
        return Ok(ExitCode::SUCCESS);
    }
    match &lock.holder {
        Some(holder) => say_line(format_args!(
            "{} is held by {} for {} under fencing token {}",
            printable(&lock.name),
            printable(&holder.label),
            age(holder.held_ms),
            holder.fencing_token
        ))?,
        None => say_line(format_args!("{} is about to be granted", printable(&lock.name)))?,
    }
    if !lock.waiters.is_empty() {
        let mut table = Table::new("place waiter");
        for (place, waiter) in lock.waiters.iter().enumerate() {
            table.row([(place + 1).to_string(), waiter.label.clone()]);
        }
        say(format_args!("\n{table}"))?;
        match lock.waiters_total.saturating_sub(lock.waiters.len()) {
            0 => {}
            more => say_line(format_args!("and {more} more"))?,
        }
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn break_lock(
    cluster: &ClusterClient,
    name: &str,
    fencing_token: u64,
    json: bool,
) -> anyhow::Result<ExitCode> {
    let broken = cluster.break_lock(name, fencing_token).await?;
    if json {
        say_json(&broken)?;
    } else {
        say_line(format_args!("{} was taken from the holder with token {fencing_token}", printable(name)))?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn status(cluster: &ClusterClient, json: bool) -> anyhow::Result<ExitCode> {
    let answers = ask_all(cluster).await;
    let answered = answers.iter().any(|(_, answer)| answer.is_ok());
    let refused = answers.iter().find_map(|(_, answer)| answer.as_ref().err().filter(|e| !e.retryable()));
    if json {
        let nodes: Vec<_> = answers
            .iter()
            .map(|(url, answer)| match answer {
                Ok(status) => serde_json::json!({ "url": url, "status": status }),
                Err(error) => {
                    serde_json::json!({ "url": url, "error": without_passwords(&error.to_string()) })
                }
            })
            .collect();
        say_json(&nodes)?;
    } else {
        say(status_table(&answers))?;
    }
    match (answered, refused) {
        (true, _) => Ok(ExitCode::SUCCESS),
        // The nodes answer, and refuse this client.
        (false, Some(refused)) => Err(refused.clone().into()),
        (false, None) => Ok(ExitCode::from(69)),
    }
}

/// Hides the password of each URL in a message.
pub(crate) fn without_passwords(message: &str) -> String {
    let hide = |word: &str| if word.contains("://") { without_password(word) } else { word.to_owned() };
    message.split(' ').map(hide).collect::<Vec<_>>().join(" ")
}

fn status_table(answers: &[(String, Result<NodeStatus, LockError>)]) -> Table {
    let header =
        "url id cluster role term leader log committed applied snapshot sessions locks waiters round-trip-to";
    let mut table = Table::new(header);
    for (url, answer) in answers {
        match answer {
            Ok(NodeStatus { status, round_trips: measured, .. }) => table.row([
                url.clone(),
                status.id.to_string(),
                cluster(status),
                role(status.role),
                status.term.to_string(),
                known(status.leader),
                known(status.last_log_index),
                known(status.committed_index),
                known(status.applied_index),
                known(status.snapshot_index),
                status.sessions.to_string(),
                status.locks.to_string(),
                status.waiters.to_string(),
                round_trips(measured),
            ]),
            Err(error) => table.row([
                url.clone(),
                "-".to_owned(),
                "-".to_owned(),
                if error.retryable() { "no answer" } else { "refused" }.to_owned(),
            ]),
        }
    }
    table
}

/// The round trips from a member to the others, such as `2:0.4ms,3:81ms`. Scripts split a row at spaces.
fn round_trips(measured: &[RoundTrip]) -> String {
    let show = |RoundTrip { id, round_trip_ms: ms, .. }: &RoundTrip| {
        let decimals = usize::from(*ms < 10.0);
        format!("{id}:{ms:.decimals$}ms")
    };
    if measured.is_empty() { "-".to_owned() } else { measured.iter().map(show).collect::<Vec<_>>().join(",") }
}

fn role(role: Role) -> String {
    format!("{role:?}").to_lowercase()
}

/// The beginning of the cluster's id, which is enough to compare two nodes.
fn cluster(status: &ClusterStatus) -> String {
    let id = status.cluster_id.map(|id| id.to_string());
    id.map_or_else(|| "-".to_owned(), |id| id.chars().take(8).collect())
}

/// The view of each node, in the order of the URLs.
async fn ask_all(cluster: &ClusterClient) -> Vec<(String, Result<NodeStatus, LockError>)> {
    join_all(cluster.urls().map(async |url| (without_password(url), cluster.node_status_of(url).await))).await
}

/// The leader's view if it answers, because it knows the progress of the others; or another node's.
pub(crate) async fn best_status(cluster: &ClusterClient) -> Result<ClusterStatus, LockError> {
    let mut best = Err(LockError::Unavailable { detail: "no node was asked".to_owned() });
    for (_, answer) in ask_all(cluster).await {
        match answer.map(|node| node.status) {
            Ok(status) if status.role == Role::Leader => return Ok(status),
            Ok(status) => best = Ok(status),
            Err(error) if best.is_err() => best = Err(error),
            Err(_) => {}
        }
    }
    best
}

pub(crate) fn age(ms: u64) -> String {
    let age = Duration::from_millis(ms);
    match age.as_secs() {
        0 => format!("{ms} ms"),
        seconds @ 1..=119 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_are_one_word_and_short_ones_have_a_decimal() {
        let measured = r#"[{"id": 2, "round_trip_ms": 0.42}, {"id": 3, "round_trip_ms": 80.7}]"#;
        assert_eq!(round_trips(&serde_json::from_str::<Vec<_>>(measured).unwrap()), "2:0.4ms,3:81ms");
        assert_eq!(round_trips(&[]), "-");
    }
}
