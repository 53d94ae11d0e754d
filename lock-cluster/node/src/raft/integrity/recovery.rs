//! Explains why a member's data is unusable, and how the operator can recover the member.

use crate::config::Member;
use crate::raft::LOST_DATA_HELP;
use crate::raft::integrity::StaleMarker;

/// Why a member must not run on its data directory.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum UnusableData {
    /// The directory lacks something that the member has acknowledged.
    #[error("{0}")]
    Lost(String),
    /// The member has committed entries that conflict with the leader's log.
    #[error(
        "its history differs from the cluster's: its committed entries conflict with the log of the leader, \
         member {leader}. This happens if members are restored from copies made at different times"
    )]
    Diverged { leader: u64 },
}

/// The details of a member that its recovery instructions need.
pub(crate) struct RecoveryAdvice {
    pub(crate) member: Member,
    pub(crate) stale_marker: StaleMarker,
    /// Whether one program hosts all members. It cannot replace a single one, and gives its own advice.
    pub(crate) hosts_all_members: bool,
}

impl RecoveryAdvice {
    /// Returns the reason and, unless one program hosts all members, the recovery commands.
    pub(crate) fn explain(&self, reason: &UnusableData) -> String {
        if self.hosts_all_members {
            return reason.to_string();
        }

        let Member { id, peer_addr, client_addr } = &self.member;
        let introduction = match reason {
            UnusableData::Lost(_) => {
                "If its newest data still exists, put it back, and start this program again. Only if that \
                 data is lost, and while the other members run"
            }
            UnusableData::Diverged { .. } => {
                "The cluster may have granted locks and fencing tokens a second time. To end that, restore a \
                 backup as lock-cluster/README.md#back-up-and-restore describes. To replace only this \
                 member, while the others run"
            }
        };
        let last_resort = self.stale_marker.last_resort().map_or_default(|text| text + "\n");

        format!(
            "{reason}.\n{introduction}:\n  \
             1. lockctl members remove {id}\n  \
             2. Move its data directory aside. Start this program without --bootstrap, or with all members \
             in --member.\n  \
             3. lockctl members add {id} --peer-addr {peer_addr} --client-addr {client_addr}\n\
             {last_resort}See {LOST_DATA_HELP}"
        )
    }
}
