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

use lock_api::frame::decode;
use serde::{Deserialize, Serialize};

use super::channel::{Channel, denied};
use super::messages::decode_with_extension;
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

/// The first frame of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HandshakeRequest {
    pub(super) from: PeerId,
    /// The member that the initiator expects.
    pub(super) to: u64,
    pub(super) purpose: Purpose,
    /// The newest membership that the initiator knows.
    pub(super) membership: Option<Position>,
}

/// The first frame since release 0.7, which adds [`Accepted::accepts_pings`].
type RequestWithPings = (HandshakeRequest, Option<HandshakeExtension>, bool);
/// The first frame since release 0.8, which adds the address that the initiator dialed.
type RequestWithAddress = (HandshakeRequest, Option<HandshakeExtension>, bool, String);

/// An accepted handshake.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Accepted {
    pub(super) handshake: HandshakeRequest,
    /// Whether the initiator tolerates pings between its append responses. Releases before 0.7 would parse
    /// them as responses.
    pub(super) accepts_pings: bool,
}

/// The acceptor's first frame. A rejection ends the connection.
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
    let rejected = error.get_ref().and_then(|inner| inner.downcast_ref::<Rejected>());
    rejected.is_some_and(|Rejected(reason)| *reason == Rejection::LostDisk)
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
    let accepts_pings = true;
    // Newer fields go at the end, where earlier releases ignore them.
    channel.sender.send(&(handshake, peers.extension_for(handshake.to), accepts_pings, dialed_addr)).await?;

    let frame = channel.receiver.expect_frame().await?;
    let (HandshakeResponse { disk, rejection }, extension) =
        decode_with_extension::<_, HandshakeExtension>(&frame)?;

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
) -> io::Result<Result<Accepted, Rejection>> {
    let frame = channel.receiver.expect_frame().await?;
    let (handshake, extension) = decode_with_extension::<HandshakeRequest, HandshakeExtension>(&frame)?;
    let accepts_pings = matches!(decode::<RequestWithPings>(&frame), Ok((.., true)));

    let rejection = rejection(&handshake, me, recorded_disk);
    if rejection.is_none() {
        peers.check(handshake.from.member, extension.as_ref())?;
        if let Ok((.., dialed_addr)) = decode::<RequestWithAddress>(&frame) {
            peers.note_reached_at(&dialed_addr);
        }
    }

    let response = HandshakeResponse { disk: me.disk, rejection };
    channel.sender.send(&(response, peers.extension_for(handshake.from.member))).await?;
    match rejection {
        Some(rejection) => Ok(Err(rejection)),
        None => Ok(Ok(Accepted { handshake, accepts_pings })),
    }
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
    type Outcomes = (io::Result<DiskId>, Result<Accepted, Rejection>);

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
    async fn a_leader_of_an_earlier_release_gets_no_pings() {
        let (_, accepted) = run_handshake(NEW_MEMBERS).await;
        assert!(accepted.unwrap().accepts_pings);

        // Earlier releases send the request alone, or with only its extension.
        let handshake =
            HandshakeRequest { from: peer(1, None), to: 2, purpose: Purpose::Append, membership: None };
        let extension = HandshakeExtension { peer_addr: "p".into(), client_url: "c".into(), seen: None };
        let (mut near, mut far) = pair(1024).await;
        near.sender.send(&handshake).await.unwrap();
        near.sender.send(&(handshake, Some(extension))).await.unwrap();
        for _ in 0..2 {
            let accepted = receive(&mut far, peer(2, None), |_, _| None, &Peers::new(None)).await;
            assert_eq!(accepted.unwrap(), Ok(Accepted { handshake, accepts_pings: false }));
        }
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
            assert_eq!(accepted.unwrap().handshake.from.cluster, initiator_cluster);
        }
    }
}
