//! `status`: shows how each member sees the cluster, and checks that the cluster can grant locks.

use std::collections::BTreeSet;
use std::pin::pin;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::future::{join_all, try_join};
use kit_output::errln;
use kit_text::input::without_password;
use lock_api::{ClusterStatus, NodeStatus, Role, RoundTrip};
use lock_client::{ClusterClient, LockError};
use tokio::time::timeout;

use crate::exit;
use crate::out::{print_json, print_text};
use crate::show::redact_passwords;
use crate::table::{Table, or_dash};

/// How many characters of the cluster id the table shows: enough to tell clusters apart.
const CLUSTER_ID_CHARS: usize = 8;
/// After this time without a response, the command prints what it is waiting for.
const SLOW_RESPONSE: Duration = Duration::from_millis(500);

/// The columns of the table. Scripts split its rows, so a pipe gets all of them on one line.
const COLUMNS: &str =
    "url id cluster role term leader log committed applied snapshot sessions locks waiters round-trip-to";
/// A terminal gets them as several tables, which fit in 80 characters unless a URL is very long.
const TERMINAL_COLUMNS: [&str; 3] = [
    "url id cluster role term leader",
    "id log committed applied snapshot sessions locks waiters",
    "id round-trip-to",
];

/// The result of asking one member for its status.
struct Response {
    /// The member's URL, with any password redacted.
    url: String,
    result: Result<NodeStatus, LockError>,
    /// Whether the request failed only after a wait. A refused connection fails at once.
    is_silent: bool,
}

/// Prints the status of each member in `--url`. Succeeds only if the health check passes, and all responding
/// members belong to the same cluster.
pub(crate) async fn run(cluster: &ClusterClient, json: bool) -> anyhow::Result<ExitCode> {
    let (mut responses, health) = fetch_statuses_and_check(cluster).await;
    // The check may have waited for a leader, so the statuses may be stale by now.
    let has_statuses = statuses(&responses).next().is_some();
    if has_statuses && (health.is_err() || !statuses(&responses).any(is_leader)) {
        let refresh = async |(url, old): (&str, Response)| {
            if old.is_silent { old } else { fetch_status(cluster, url).await }
        };
        responses = join_all(cluster.urls().zip(responses).map(refresh)).await;
    }

    if json {
        print_json(&as_json(&responses))?;
    } else if kit_output::stdout().is_terminal() {
        let tables = TERMINAL_COLUMNS.map(|columns| status_table(&responses, columns).to_string());
        print_text(if has_statuses { tables.join("\n") } else { tables[0].clone() })?;
    } else {
        print_text(status_table(&responses, COLUMNS))?;
    }

    let cluster_ids: BTreeSet<_> = statuses(&responses).filter_map(|status| status.cluster_id).collect();
    ensure!(
        cluster_ids.len() <= 1,
        "these members belong to different clusters, so a lock can have two holders"
    );

    match health {
        Ok(()) => Ok(ExitCode::SUCCESS),
        Err(error) if error.retryable() => report_unavailable(error, &responses),
        Err(rejection) => Err(rejection.into()),
    }
}

/// Runs the health check while the statuses are fetched, so that a silent member delays the command only
/// once. Abandons the check if no member returns its status.
async fn fetch_statuses_and_check(cluster: &ClusterClient) -> (Vec<Response>, Result<(), LockError>) {
    let check = async {
        let health =
            announce_if_slow("a leader with a quorum to pass the health check", cluster.check()).await;
        Ok(health)
    };
    let fetch = async {
        let responses = fetch_statuses(cluster).await;
        match error_if_all_failed(&responses) {
            Some(error) => Err((responses, Err(error))),
            None => Ok(responses),
        }
    };
    try_join(fetch, check).await.unwrap_or_else(|without_statuses| without_statuses)
}

/// Awaits `request`. If that takes a while, tells the user that the command is waiting for `what`.
async fn announce_if_slow<T>(what: &str, request: impl Future<Output = T>) -> T {
    let mut request = pin!(request);
    if let Ok(response) = timeout(SLOW_RESPONSE, &mut request).await {
        return response;
    }
    errln!("lockctl: waiting for {what}");
    request.await
}

/// Explains a failed health check with the help of the members' statuses.
fn report_unavailable(error: LockError, responses: &[Response]) -> anyhow::Result<ExitCode> {
    let responding = statuses(responses).count();
    let summary =
        format!("the cluster cannot grant locks ({responding} of {} members responded)", responses.len());
    if responding > 0 && statuses(responses).all(|status| status.leader.is_none()) {
        // The client's error would only say that its request got no response.
        errln!(
            "lockctl: {summary}: none has a leader with a quorum. Check that a majority of the members are \
             running, and can reach each other and write to disk"
        );
        return Ok(ExitCode::from(exit::UNAVAILABLE));
    }
    Err(error).context(summary)
}

/// If every status request failed, returns the most informative error: preferably a rejection.
fn error_if_all_failed(responses: &[Response]) -> Option<LockError> {
    if responses.iter().any(|response| response.result.is_ok()) {
        return None;
    }
    let errors = responses.iter().filter_map(|response| response.result.as_ref().err());
    // A rejection is not retryable, and `false` sorts first.
    errors.min_by_key(|error| error.retryable()).cloned()
}

/// Iterates over the statuses of the members that returned one.
fn statuses(responses: &[Response]) -> impl Iterator<Item = &ClusterStatus> {
    responses.iter().filter_map(|response| response.result.as_ref().ok()).map(|node| &node.status)
}

/// Whether this member is a leader with a quorum.
pub(crate) fn is_leader(status: &ClusterStatus) -> bool {
    status.leader == Some(status.id)
}

fn as_json(responses: &[Response]) -> Vec<serde_json::Value> {
    let to_json = |Response { url, result, .. }: &Response| match result {
        Ok(status) => serde_json::json!({ "url": url, "status": status }),
        Err(error) => serde_json::json!({ "url": url, "error": redact_passwords(&error.to_string()) }),
    };
    responses.iter().map(to_json).collect()
}

/// Returns a table with some of [`COLUMNS`]. A member without a status has a row only if its URL is shown.
fn status_table(responses: &[Response], columns: &str) -> Table {
    let is_shown = |column| columns.split(' ').any(|shown| shown == column);
    let mut table = Table::new(columns);
    for response in responses.iter().filter(|response| response.result.is_ok() || is_shown("url")) {
        let cells = COLUMNS.split(' ').zip(status_cells(response));
        table.row(cells.filter(|&(column, _)| is_shown(column)).map(|(_, cell)| cell));
    }
    table
}

/// Returns a member's cells, in the order of [`COLUMNS`].
fn status_cells(Response { url, result, .. }: &Response) -> Vec<String> {
    match result {
        Ok(NodeStatus { status, round_trips, .. }) => vec![
            url.clone(),
            status.id.to_string(),
            or_dash(short_cluster_id(status)),
            role_name(status),
            status.term.to_string(),
            or_dash(status.leader),
            or_dash(status.last_log_index),
            or_dash(status.committed_index),
            or_dash(status.applied_index),
            or_dash(status.snapshot_index),
            status.sessions.to_string(),
            status.locks.to_string(),
            status.waiters.to_string(),
            format_round_trips(round_trips),
        ],
        Err(error) => vec![
            url.clone(),
            "-".to_owned(),
            "-".to_owned(),
            if error.retryable() { "no response" } else { "refused" }.to_owned(),
        ],
    }
}

/// Formats a member's round-trip times, such as `2:0.4ms,3:81ms`. No spaces, because scripts split rows on
/// them.
fn format_round_trips(round_trips: &[RoundTrip]) -> String {
    if round_trips.is_empty() {
        return "-".to_owned();
    }
    let format_one = |RoundTrip { id, round_trip_ms }: &RoundTrip| {
        let decimals = if *round_trip_ms < 10.0 { 1 } else { 0 };
        format!("{id}:{round_trip_ms:.decimals$}ms")
    };
    round_trips.iter().map(format_one).collect::<Vec<_>>().join(",")
}

/// Names a member's role. A leader without a quorum is shown as `cut-off`.
fn role_name(status: &ClusterStatus) -> String {
    match status.role {
        Role::Leader if !is_leader(status) => "cut-off".to_owned(),
        role => format!("{role:?}").to_lowercase(),
    }
}

fn short_cluster_id(status: &ClusterStatus) -> Option<String> {
    let id = status.cluster_id?.to_string();
    Some(id.chars().take(CLUSTER_ID_CHARS).collect())
}

/// Fetches the status from each configured URL concurrently. Results are in URL order.
async fn fetch_statuses(cluster: &ClusterClient) -> Vec<Response> {
    join_all(cluster.urls().map(|url| fetch_status(cluster, url))).await
}

async fn fetch_status(cluster: &ClusterClient, url: &str) -> Response {
    let redacted_url = without_password(url);
    let sent_at = Instant::now();
    let result = announce_if_slow(&format!("the status of {redacted_url}"), cluster.status_of(url)).await;
    let is_silent = result.is_err() && sent_at.elapsed() >= SLOW_RESPONSE;
    Response { url: redacted_url, result, is_silent }
}

/// Returns the leader's status, which includes replication progress. Falls back to another member's.
pub(crate) async fn fetch_best_status(cluster: &ClusterClient) -> Result<ClusterStatus, LockError> {
    let mut best = Err(LockError::Unavailable { detail: "no member was contacted".to_owned() });
    for response in fetch_statuses(cluster).await {
        match response.result.map(|node| node.status) {
            Ok(status) if is_leader(&status) => return Ok(status),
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
        let json = r#"[{"id": 2, "round_trip_ms": 0.42}, {"id": 3, "round_trip_ms": 80.7}]"#;
        let round_trips: Vec<RoundTrip> = serde_json::from_str(json).unwrap();
        assert_eq!(format_round_trips(&round_trips), "2:0.4ms,3:81ms");
        assert_eq!(format_round_trips(&[]), "-");
    }
}
