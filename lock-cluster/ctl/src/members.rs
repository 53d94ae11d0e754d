//! `lockctl members`: lists and changes the cluster's members (its Raft nodes). A *voter* counts towards the
//! quorum, while a *learner* only receives the log.

use std::process::ExitCode;

use kit_output::errln;
use lock_api::AddMember;
use lock_client::ClusterClient;

use crate::args::MembersCommand;
use crate::out::{print_json, print_line, print_text};
use crate::show::format_age;
use crate::status::{fetch_best_status, is_leader};
use crate::table::{Table, or_dash};

/// Makes the requested change, if any, and then prints the members.
pub(crate) async fn run(
    cluster: &ClusterClient,
    command: Option<MembersCommand>,
    json: bool,
) -> anyhow::Result<ExitCode> {
    match command.unwrap_or(MembersCommand::List) {
        MembersCommand::List => {}
        MembersCommand::Add { id, peer_addr, client_addr, learner } => {
            cluster.add_member(&AddMember { id, peer_addr, client_addr, voter: !learner }).await?;
        }
        MembersCommand::Promote { id } => {
            cluster.promote_member(id).await?;
        }
        MembersCommand::Remove { id } => {
            // Trust only the leader's member list: a follower's can be stale.
            let was_absent = fetch_best_status(cluster).await.is_ok_and(|status| {
                is_leader(&status) && status.members.iter().all(|member| member.id != id)
            });
            cluster.remove_member(id).await?;
            // Not an error, so that removal is idempotent for scripts.
            if was_absent {
                errln!("{id} is not a member, so nothing has changed");
            }
            errln!("Start a replacement without --bootstrap, or with all members in --member.");
        }
    }
    list(cluster, json).await
}

async fn list(cluster: &ClusterClient, json: bool) -> anyhow::Result<ExitCode> {
    let status = fetch_best_status(cluster).await?;
    if !is_leader(&status) {
        errln!("no leader responded, so this list from member {} may be outdated", status.id);
    }
    if json {
        print_json(&status.members)?;
        return Ok(ExitCode::SUCCESS);
    }

    let mut table = Table::new("id role peers clients matched lag silent");
    for member in &status.members {
        let role = if status.leader == Some(member.id) {
            "leader"
        } else if member.voter {
            "voter"
        } else {
            "learner"
        };
        // Only the leader reports replication progress, and only for the other members.
        let progress = status.replication.iter().find(|replication| replication.id == member.id);
        table.row([
            member.id.to_string(),
            role.to_owned(),
            member.peer_addr.clone(),
            member.client_url.clone(),
            or_dash(progress.and_then(|progress| progress.matched_index)),
            or_dash(progress.map(|progress| progress.lag)),
            or_dash(progress.and_then(|progress| progress.silent_ms).map(format_age)),
        ]);
    }
    print_text(table)?;

    if status.changing_members {
        print_line("\na membership change is in progress; it needs a quorum to complete")?;
    }
    Ok(ExitCode::SUCCESS)
}
