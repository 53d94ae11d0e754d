//! `status`: shows how each member sees the cluster, and checks that the cluster can grant locks.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use kit_output::errln;
use kit_text::input::without_password;
use lock_api::{ClusterStatus, NodeStatus, Role, RoundTrip};
use lock_client::{ClusterClient, LockError};

use crate::out::{say, say_json};
use crate::show::without_passwords;
use crate::table::{Table, known};

/// The exit status if the cluster does not respond or cannot grant locks.
pub(crate) const EXIT_UNAVAILABLE: u8 = 69;

/// The URL of each member, and its view.
type Answers = Vec<(String, Result<NodeStatus, LockError>)>;

pub(crate) async fn run(cluster: &ClusterClient, json: bool) -> anyhow::Result<ExitCode> {
    let mut answers = ask_all(cluster).await;
    let can_grant = match silence(&answers) {
        Some(error) => Err(error),
        None => {
            let checked = cluster.check().await;
            // The check has waited for a leader, so the views may be outdated by now.
            if checked.is_err() || !views(&answers).any(leads) {
                answers = ask_all(cluster).await;
            }
            checked
        }
    };
    if json {
        say_json(&as_json(&answers))?;
    } else {
        say(status_table(&answers))?;
    }
    let clusters: BTreeSet<_> = views(&answers).filter_map(|view| view.cluster_id).collect();
    ensure!(
        clusters.len() <= 1,
        "these members belong to different clusters, so a lock can have two holders"
    );
    let error = match can_grant {
        Ok(()) => return Ok(ExitCode::SUCCESS),
        Err(refused) if !refused.retryable() => return Err(refused.into()),
        Err(error) => error,
    };
    let answering = views(&answers).count();
    let summary =
        format!("the cluster cannot grant locks ({answering} of {} members responded)", answers.len());
    if answering > 0 && views(&answers).all(|view| view.leader.is_none()) {
        // The client's error would only say that its request got no response.
        errln!(
            "lockctl: {summary}: none has a leader with a quorum. Check that a majority of the members are \
             running, and can reach each other and write to disk"
        );
        return Ok(ExitCode::from(EXIT_UNAVAILABLE));
    }
    Err(error).context(summary)
}

/// Returns the most telling error if no member has answered: a refusal of this client, or else any.
fn silence(answers: &Answers) -> Option<LockError> {
    let errors: Option<Vec<_>> = answers.iter().map(|(_, answer)| answer.as_ref().err()).collect();
    errors?.into_iter().min_by_key(|error| error.retryable()).cloned()
}

fn views(answers: &Answers) -> impl Iterator<Item = &ClusterStatus> {
    answers.iter().filter_map(|(_, answer)| Some(&answer.as_ref().ok()?.status))
}

/// Whether this member leads, and a majority answers it.
pub(crate) fn leads(view: &ClusterStatus) -> bool {
    view.leader == Some(view.id)
}

fn as_json(answers: &Answers) -> Vec<serde_json::Value> {
    let member = |(url, answer): &(String, Result<NodeStatus, LockError>)| match answer {
        Ok(status) => serde_json::json!({ "url": url, "status": status }),
        Err(error) => serde_json::json!({ "url": url, "error": without_passwords(&error.to_string()) }),
    };
    answers.iter().map(member).collect()
}

fn status_table(answers: &Answers) -> Table {
    let header =
        "url id cluster role term leader log committed applied snapshot sessions locks waiters round-trip-to";
    let mut table = Table::new(header);
    for (url, answer) in answers {
        match answer {
            Ok(NodeStatus { status, round_trips: measured, .. }) => table.row([
                url.clone(),
                status.id.to_string(),
                cluster(status),
                role(status),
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

/// The beginning of the cluster's id, which is enough to compare two members.
fn cluster(status: &ClusterStatus) -> String {
    let id = status.cluster_id.map(|id| id.to_string());
    id.map_or_else(|| "-".to_owned(), |id| id.chars().take(8).collect())
}

/// The view of each member, in the order of the URLs.
async fn ask_all(cluster: &ClusterClient) -> Answers {
    join_all(cluster.urls().map(async |url| (without_password(url), cluster.node_status_of(url).await))).await
}

/// The leader's view if it answers, because it knows the progress of the others; or another member's.
pub(crate) async fn best_status(cluster: &ClusterClient) -> Result<ClusterStatus, LockError> {
    let mut best = Err(LockError::Unavailable { detail: "no member was contacted".to_owned() });
    for (_, answer) in ask_all(cluster).await {
        match answer.map(|node| node.status) {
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
