//! `status`: shows how each member sees the cluster, and checks that the cluster can grant locks.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use kit_output::errln;
use kit_text::input::without_password;
use lock_api::{ClusterStatus, NodeStatus, Role, RoundTrip};
use lock_client::{ClusterClient, LockError};

use crate::out::{print_json, print_text};
use crate::show::redact_passwords;
use crate::table::{Table, or_dash};

/// The exit status if the cluster does not respond or cannot grant locks.
pub(crate) const EXIT_UNAVAILABLE: u8 = 69;

/// Each member's URL, with its status or error.
type Responses = Vec<(String, Result<NodeStatus, LockError>)>;

pub(crate) async fn run(cluster: &ClusterClient, json: bool) -> anyhow::Result<ExitCode> {
    let mut responses = ask_all(cluster).await;
    let can_grant = match error_if_all_failed(&responses) {
        Some(error) => Err(error),
        None => {
            let checked = cluster.check().await;
            // The check may have waited for a leader, so the statuses may be stale by now.
            if checked.is_err() || !views(&responses).any(leads) {
                responses = ask_all(cluster).await;
            }
            checked
        }
    };
    if json {
        print_json(&as_json(&responses))?;
    } else {
        print_text(status_table(&responses))?;
    }
    let clusters: BTreeSet<_> = views(&responses).filter_map(|view| view.cluster_id).collect();
    ensure!(
        clusters.len() <= 1,
        "these members belong to different clusters, so a lock can have two holders"
    );
    let error = match can_grant {
        Ok(()) => return Ok(ExitCode::SUCCESS),
        Err(refused) if !refused.retryable() => return Err(refused.into()),
        Err(error) => error,
    };
    let responding = views(&responses).count();
    let summary =
        format!("the cluster cannot grant locks ({responding} of {} members responded)", responses.len());
    if responding > 0 && views(&responses).all(|view| view.leader.is_none()) {
        // The client's error would only say that its request got no response.
        errln!(
            "lockctl: {summary}: none has a leader with a quorum. Check that a majority of the members are \
             running, and can reach each other and write to disk"
        );
        return Ok(ExitCode::from(EXIT_UNAVAILABLE));
    }
    Err(error).context(summary)
}

/// If every status request failed, returns the most informative error: preferably a rejection.
fn error_if_all_failed(responses: &Responses) -> Option<LockError> {
    let errors: Option<Vec<_>> = responses.iter().map(|(_, response)| response.as_ref().err()).collect();
    errors?.into_iter().min_by_key(|error| error.retryable()).cloned()
}

fn views(responses: &Responses) -> impl Iterator<Item = &ClusterStatus> {
    responses.iter().filter_map(|(_, response)| Some(&response.as_ref().ok()?.status))
}

/// Whether this member is a leader with a quorum.
pub(crate) fn leads(view: &ClusterStatus) -> bool {
    view.leader == Some(view.id)
}

fn as_json(responses: &Responses) -> Vec<serde_json::Value> {
    let member = |(url, response): &(String, Result<NodeStatus, LockError>)| match response {
        Ok(status) => serde_json::json!({ "url": url, "status": status }),
        Err(error) => serde_json::json!({ "url": url, "error": redact_passwords(&error.to_string()) }),
    };
    responses.iter().map(member).collect()
}

fn status_table(responses: &Responses) -> Table {
    let header =
        "url id cluster role term leader log committed applied snapshot sessions locks waiters round-trip-to";
    let mut table = Table::new(header);
    for (url, response) in responses {
        match response {
            Ok(NodeStatus { status, round_trips: measured, .. }) => table.row([
                url.clone(),
                status.id.to_string(),
                cluster(status),
                role(status),
                status.term.to_string(),
                or_dash(status.leader),
                or_dash(status.last_log_index),
                or_dash(status.committed_index),
                or_dash(status.applied_index),
                or_dash(status.snapshot_index),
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

/// Formats a member's round-trip times, such as `2:0.4ms,3:81ms`. No spaces, because scripts split rows on
/// them.
fn round_trips(measured: &[RoundTrip]) -> String {
    let show = |RoundTrip { id, round_trip_ms: ms, .. }: &RoundTrip| {
        let decimals = if *ms < 10.0 { 1 } else { 0 };
        format!("{id}:{ms:.decimals$}ms")
    };
    if measured.is_empty() { "-".to_owned() } else { measured.iter().map(show).collect::<Vec<_>>().join(",") }
}

fn role(view: &ClusterStatus) -> String {
    match view.role {
        Role::Leader if !leads(view) => "cut-off".to_owned(),
        role => format!("{role:?}").to_lowercase(),
    }
}

/// Returns a prefix of the cluster id, long enough to compare members.
fn cluster(status: &ClusterStatus) -> String {
    let id = status.cluster_id.map(|id| id.to_string());
    id.map_or_else(|| "-".to_owned(), |id| id.chars().take(8).collect())
}

/// Fetches every member's status concurrently. Results are in URL order.
async fn ask_all(cluster: &ClusterClient) -> Responses {
    join_all(cluster.urls().map(async |url| (without_password(url), cluster.node_status_of(url).await))).await
}

/// Returns the leader's status, which includes replication progress. Falls back to another member's.
pub(crate) async fn best_status(cluster: &ClusterClient) -> Result<ClusterStatus, LockError> {
    let mut best = Err(LockError::Unavailable { detail: "no member was contacted".to_owned() });
    for (_, response) in ask_all(cluster).await {
        match response.map(|node| node.status) {
            Ok(status) if leads(&status) => return Ok(status),
            Ok(status) => best = Ok(status),
            Err(error) if best.is_err() => best = Err(error),
            Err(_) => {}
        }
    }
    best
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
