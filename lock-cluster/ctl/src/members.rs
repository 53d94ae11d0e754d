//! `members`: lists and changes the members of the cluster.

use std::process::ExitCode;

use kit_output::errln;
use lock_api::AddMember;
use lock_client::ClusterClient;

use crate::args::MembersCommand;
use crate::out::{print_json, print_line, print_text};
use crate::show::age;
use crate::status::{best_status, leads};
use crate::table::{Table, or_dash};

const SAFE_START: &str = "without --bootstrap, or with all members in --member.\nOtherwise a member with an \
    empty data directory can create a second cluster.";

pub(crate) async fn run(
    cluster: &ClusterClient,
    command: Option<MembersCommand>,
    json: bool,
) -> anyhow::Result<ExitCode> {
    match command.unwrap_or(MembersCommand::List) {
        MembersCommand::List => {}
        MembersCommand::Add { id, peer_addr, client_addr, learner } => {
            cluster.add_member(&AddMember { id, peer_addr, client_addr, voter: !learner }).await?;
            errln!("From now on, start each member {SAFE_START}");
        }
        MembersCommand::Promote { id } => {
            cluster.promote_member(id).await?;
        }
        MembersCommand::Remove { id } => {
            // Trust only the leader's member list: a follower's can be stale.
            let is_absent = best_status(cluster)
                .await
                .is_ok_and(|status| leads(&status) && status.members.iter().all(|member| member.id != id));
            cluster.remove_member(id).await?;
            // Not an error, so that removal is idempotent for scripts.
            if is_absent {
                errln!("{id} is not a member, so nothing has changed");
            }
            errln!("Start a replacement {SAFE_START}");
        }
    }
    list(cluster, json).await
}

async fn list(cluster: &ClusterClient, json: bool) -> anyhow::Result<ExitCode> {
    let status = best_status(cluster).await?;
    if !leads(&status) {
        errln!("no leader responded, so this list from member {} may be outdated", status.id);
    }
    if json {
        print_json(&status.members)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = Table::new("id role peers clients matched lag silent");
    for member in &status.members {
        let role = match (status.leader == Some(member.id), member.voter) {
            (true, _) => "leader",
            (false, true) => "voter",
            (false, false) => "learner",
        };
        let progress = status.replication.iter().find(|replication| replication.id == member.id);
        table.row([
            member.id.to_string(),
            role.to_owned(),
            member.peer_addr.clone(),
            member.client_url.clone(),
            or_dash(progress.and_then(|progress| progress.matched_index)),
            or_dash(progress.map(|progress| progress.lag)),
            progress.and_then(|progress| progress.silent_ms).map_or_else(|| "-".to_owned(), age),
        ]);
    }
    print_text(table)?;
    if status.changing_members {
        print_line("\na membership change is in progress; it needs a quorum to complete")?;
    }
    Ok(ExitCode::SUCCESS)
}
