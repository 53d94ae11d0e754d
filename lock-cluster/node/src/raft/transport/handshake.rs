//! The handshake: identifies the process at the other end, and checks that it belongs to this cluster.
//!
//! It follows authentication (`channel.rs`). The initiator sends a [`HandshakeRequest`], and the acceptor a
//! [`HandshakeResponse`]. The handshake is rejected if:
//!
//! * the initiator expects another member, because addresses can be reassigned;
//! * the peer belongs to another cluster with the same secret;
//! * the peer's disk id differs from the one in the log. The peer has then lost its votes and entries, and
//!   must be removed and added again (decision 0016).
//!
//! The last rejection halts the rejected member. So that member believes it only if the acceptor's own disk
//! id matches the log. The initiator also sends the log id of its newest membership: an acceptor with an
//! older membership has stale disk ids, and does not use them to reject anyone.
//!
//! Both messages carry a [`HandshakeExtension`]. A member closes the connection if the extension shows that
//! its data is a stale copy. Only the initiator also halts in that case, because it knows which address it
//! dialed (`peers.rs`).

use std::io;

use serde::{Deserialize, Serialize};

use super::channel::{Channel, denied};
use super::peers::{HandshakeExtension, Peers};
use crate::raft::ids::{ClusterId, DiskId};
use crate::raft::storage::identity::PeerId;
use crate::raft::types::Position;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    Append,
    Rpc,
    Snapshot,
}

/// Who opens a connection, to whom, and for what.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HandshakeRequest {
    pub(super) from: PeerId,
    /// The member that the initiator expects.
    pub(super) to: u64,
    pub(super) purpose: Purpose,
    /// The newest membership that the initiator knows.
    pub(super) membership: Option<Position>,
}

/// The initiator's first frame: its request, its extension, a flag, and the address that it dialed.
///
/// The flag is always true. It must stay, because members of release 0.14 send pings on an append connection
/// only if it is set.
type RequestFrame = (HandshakeRequest, Option<HandshakeExtension>, bool, String);
/// The acceptor's first frame.
type ResponseFrame = (HandshakeResponse, Option<HandshakeExtension>);

/// The acceptor's disk id and its decision. A rejection ends the connection.
#[derive(Serialize, Deserialize)]
pub(super) struct HandshakeResponse {
    pub(super) disk: DiskId,
    pub(super) rejection: Option<Rejection>,
}

/// Why a handshake was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(super) enum Rejection {
    #[error("it expected a different member at this address")]
    OtherMember,
    /// `opening` is the initiator's cluster, and `accepting` the acceptor's.
    #[error(
        "it belongs to cluster {opening}, not to {accepting}: the addresses of two clusters are mixed up"
    )]
    OtherCluster { opening: ClusterId, accepting: ClusterId },
    #[error(
        "its disk id differs from the one recorded for this member, so its votes and log entries are lost. \
         Remove the member, and add it again with an empty data directory. Start it without --bootstrap, or \
         with all members in --member"
    )]
    LostDisk,
}

/// The peer rejected this member.
#[derive(Debug, thiserror::Error)]
#[error("the peer rejected this member: {0}")]
struct Rejected(Rejection);

/// Whether the peer rejected this member for having lost its disk.
pub(super) fn is_lost_disk_rejection(error: &io::Error) -> bool {
    rejection_in(error) == Some(Rejection::LostDisk)
}

/// Returns why the peer rejected this member, if that is the error.
pub(super) fn rejection_in(error: &io::Error) -> Option<Rejection> {
    error.get_ref()?.downcast_ref().map(|Rejected(reason)| *reason)
}

/// Performs the initiator's side. Returns the acceptor's disk id, which must equal `recorded_disk` if that is
/// known.
pub(super) async fn initiate(
    channel: &mut Channel,
    handshake: &HandshakeRequest,
    dialed_addr: &str,
    recorded_disk: Option<DiskId>,
    peers: &Peers,
) -> io::Result<DiskId> {
    let request: RequestFrame = (*handshake, peers.extension_for(handshake.to), true, dialed_addr.to_owned());
    channel.sender.send(&request).await?;
    let (HandshakeResponse { disk, rejection }, extension): ResponseFrame =
        channel.receiver.receive().await?;

    let disk_matches = recorded_disk.is_none_or(|recorded_disk| recorded_disk == disk);
    match rejection {
        Some(Rejection::LostDisk) if !disk_matches => Err(denied(
            "the peer says that this member has lost its disk, but its own is not the one that the log \
             records",
        )),
        Some(reason) => Err(io::Error::new(io::ErrorKind::PermissionDenied, Rejected(reason))),
        None if !disk_matches => Err(denied(format!("the peer was rejected: {}", Rejection::LostDisk))),
        None => {
            peers.apply_extension(handshake.to, dialed_addr, disk, extension)?;
            Ok(disk)
        }
    }
}

/// Performs the acceptor's side. `recorded_disk` returns the disk id that a member must have, given the
/// newest membership that it knows. The inner error is a rejection that was sent to the initiator.
pub(super) async fn receive(
    channel: &mut Channel,
    me: PeerId,
    recorded_disk: impl Fn(u64, Option<Position>) -> Option<DiskId>,
    peers: &Peers,
) -> io::Result<Result<HandshakeRequest, Rejection>> {
    let (handshake, extension, _, dialed_addr): RequestFrame = channel.receiver.receive().await?;

    let rejection = rejection(&handshake, me, recorded_disk);
    if rejection.is_none() {
        peers.check(handshake.from.member, extension.as_ref())?;
        peers.note_reached_at(&dialed_addr);
    }

    let extension = peers.extension_for(handshake.from.member);
    let response: ResponseFrame = (HandshakeResponse { disk: me.disk, rejection }, extension);
    channel.sender.send(&response).await?;
    Ok(rejection.map_or(Ok(handshake), Err))
}

/// Returns the reason to reject this handshake, if any.
pub(super) fn rejection(
    handshake: &HandshakeRequest,
    me: PeerId,
    recorded_disk: impl Fn(u64, Option<Position>) -> Option<DiskId>,
) -> Option<Rejection> {
    let from = handshake.from;
    if handshake.to != me.member {
        return Some(Rejection::OtherMember);
    }
    if let (Some(opening), Some(accepting)) = (from.cluster, me.cluster)
        && opening != accepting
    {
        return Some(Rejection::OtherCluster { opening, accepting });
    }
    if recorded_disk(from.member, handshake.membership).is_some_and(|disk| disk != from.disk) {
        return Some(Rejection::LostDisk);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::transport::tests::pair;

    /// The initiator's result, and the acceptor's.
    type Outcomes = (io::Result<DiskId>, Result<HandshakeRequest, Rejection>);

    fn peer(member: u64, cluster: Option<ClusterId>) -> PeerId {
        PeerId { member, disk: DiskId::new(), cluster }
    }

    /// What the two ends know before a handshake. Member 1 initiates it, and member 2 accepts.
    struct Setup {
        /// The member that the initiator expects.
        to: u64,
        initiator_cluster: Option<ClusterId>,
        acceptor_cluster: Option<ClusterId>,
        /// The disk id that the acceptor's log records for the initiator.
        initiator_record: Option<DiskId>,
        /// The disk id that the initiator's log records for the acceptor.
        acceptor_record: Option<DiskId>,
    }

    /// Two new members, which accept each other.
    const NEW_MEMBERS: Setup = Setup {
        to: 2,
        initiator_cluster: None,
        acceptor_cluster: None,
        initiator_record: None,
        acceptor_record: None,
    };

    /// Returns a record that matches neither member's disk.
    fn wrong_disk() -> Option<DiskId> {
        Some(DiskId::new())
    }

    async fn run_handshake(setup: Setup) -> Outcomes {
        let (mut near, mut far) = pair(1024).await;
        let from = peer(1, setup.initiator_cluster);
        let me = peer(2, setup.acceptor_cluster);
        let handshake = HandshakeRequest { from, to: setup.to, purpose: Purpose::Append, membership: None };
        let peers = Peers::new(None);

        let (opened, accepted) = tokio::join!(
            initiate(&mut near, &handshake, "m2:1", setup.acceptor_record, &peers),
            receive(&mut far, me, |from, _| setup.initiator_record.filter(|_| from == 1), &peers)
        );
        if let Ok(disk) = &opened {
            assert_eq!(*disk, me.disk);
        }
        (opened, accepted.unwrap())
    }

    #[tokio::test]
    async fn a_node_that_looks_for_another_member_is_refused() {
        let (opened, accepted) = run_handshake(Setup { to: 3, ..NEW_MEMBERS }).await;
        assert!(opened.unwrap_err().to_string().contains("a different member"));
        assert_eq!(accepted, Err(Rejection::OtherMember));
    }

    #[tokio::test]
    async fn a_disk_that_is_not_the_recorded_one_is_refused_by_either_end() {
        let setup = Setup { initiator_record: wrong_disk(), ..NEW_MEMBERS };
        let (opened, accepted) = run_handshake(setup).await;
        let error = opened.unwrap_err();
        assert!(is_lost_disk_rejection(&error), "{error}");
        assert_eq!(accepted, Err(Rejection::LostDisk));

        let setup = Setup { acceptor_record: wrong_disk(), ..NEW_MEMBERS };
        let (opened, _) = run_handshake(setup).await;
        let error = opened.unwrap_err();
        assert!(error.to_string().contains("add it again"), "{error}");
        assert!(!is_lost_disk_rejection(&error), "the accepting end has lost its disk");
    }

    #[tokio::test]
    async fn a_node_that_has_lost_its_disk_cannot_stop_another_one() {
        let setup = Setup { initiator_record: wrong_disk(), acceptor_record: wrong_disk(), ..NEW_MEMBERS };
        let (opened, accepted) = run_handshake(setup).await;
        let error = opened.unwrap_err();
        assert!(!is_lost_disk_rejection(&error), "{error}");
        assert_eq!(accepted, Err(Rejection::LostDisk));
    }

    #[tokio::test]
    async fn members_of_different_clusters_are_rejected_and_one_without_a_cluster_is_accepted() {
        let opening = ClusterId::new();
        let accepting = ClusterId::new();
        // Their disk ids also differ from the records, which must not halt either member.
        let setup = Setup {
            to: 2,
            initiator_cluster: Some(opening),
            acceptor_cluster: Some(accepting),
            initiator_record: wrong_disk(),
            acceptor_record: wrong_disk(),
        };
        let (opened, accepted) = run_handshake(setup).await;
        assert_eq!(accepted, Err(Rejection::OtherCluster { opening, accepting }));
        let error = opened.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert!(error.to_string().contains(&accepting.to_string()), "{error}");
        assert!(!is_lost_disk_rejection(&error), "{error}");

        let compatible = [(Some(opening), Some(opening)), (Some(opening), None), (None, Some(accepting))];
        for (initiator_cluster, acceptor_cluster) in compatible {
            let setup = Setup { initiator_cluster, acceptor_cluster, ..NEW_MEMBERS };
            let (opened, accepted) = run_handshake(setup).await;
            opened.unwrap();
            assert_eq!(accepted.unwrap().from.cluster, initiator_cluster);
        }
    }
}
