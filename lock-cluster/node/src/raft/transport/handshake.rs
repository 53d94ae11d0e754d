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
//! its data is a stale copy. Only the acceptor's extension can change any state (`peers.rs`).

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
pub(super) fn has_lost_its_disk(error: &io::Error) -> bool {
    let refused = error.get_ref().and_then(|inner| inner.downcast_ref::<Rejected>());
    refused.is_some_and(|Rejected(why)| *why == Rejection::LostDisk)
}

/// Performs the initiator's side. Returns the acceptor's disk id, which must equal `recorded` if that is
/// known. `called_at` is the address that was dialed.
pub(super) async fn initiate(
    channel: &mut Channel,
    handshake: &HandshakeRequest,
    called_at: &str,
    recorded: Option<DiskId>,
    peers: &Peers,
) -> io::Result<DiskId> {
    let accepts_pings = true;
    channel.sender.send(&(handshake, peers.extension_for(handshake.to), accepts_pings, called_at)).await?;
    let frame = channel.receiver.expect().await?;
    let (HandshakeResponse { disk, rejection }, extension) =
        decode_with_extension::<_, HandshakeExtension>(&frame)?;
    let is_recorded = recorded.is_none_or(|recorded| recorded == disk);
    match rejection {
        Some(Rejection::LostDisk) if !is_recorded => Err(denied(
            "the peer says that this member has lost its disk, but its own is not the one that the log \
             records",
        )),
        Some(why) => Err(io::Error::new(io::ErrorKind::PermissionDenied, Rejected(why))),
        None if !is_recorded => Err(denied(format!("the peer was rejected: {}", Rejection::LostDisk))),
        None => peers.apply_extension(handshake.to, called_at, disk, extension).map(|()| disk),
    }
}

/// Performs the acceptor's side. `recorded` returns the disk id that a member must have, given the newest
/// membership that it knows.
pub(super) async fn receive(
    channel: &mut Channel,
    me: PeerId,
    recorded: impl Fn(u64, Option<Position>) -> Option<DiskId>,
    peers: &Peers,
) -> io::Result<Result<Accepted, Rejection>> {
    let frame = channel.receiver.expect().await?;
    let (handshake, extension) = decode_with_extension::<HandshakeRequest, HandshakeExtension>(&frame)?;
    let accepts_pings =
        matches!(decode::<(HandshakeRequest, Option<HandshakeExtension>, bool)>(&frame), Ok((.., true)));
    let rejection = rejection(&handshake, me, recorded);
    if rejection.is_none() {
        peers.check(handshake.from.member, extension.as_ref())?;
        // Releases before 0.8 do not send the address that they dialed.
        if let Ok((.., called_at)) =
            decode::<(HandshakeRequest, Option<HandshakeExtension>, bool, String)>(&frame)
        {
            peers.note_call_at(&called_at);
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
    recorded: impl Fn(u64, Option<Position>) -> Option<DiskId>,
) -> Option<Rejection> {
    let from = handshake.from;
    match (from.cluster, me.cluster) {
        _ if handshake.to != me.member => Some(Rejection::OtherMember),
        (Some(opening), Some(accepting)) if opening != accepting => {
            Some(Rejection::OtherCluster { opening, accepting })
        }
        _ => recorded(from.member, handshake.membership)
            .filter(|recorded| *recorded != from.disk)
            .map(|_| Rejection::LostDisk),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::transport::tests::pair;

    type Outcomes = (io::Result<DiskId>, Result<Accepted, Rejection>);

    fn peer(member: u64, cluster: Option<ClusterId>) -> PeerId {
        PeerId { member, disk: DiskId::new(), cluster }
    }

    /// Runs a handshake in which member 1 expects member `to`, and member 2 accepts. The last argument has
    /// each side's record of the other's disk id.
    async fn run_handshake(
        [opening, accepting]: [Option<ClusterId>; 2],
        to: u64,
        [recorded_of_2, recorded_of_1]: [Option<DiskId>; 2],
    ) -> Outcomes {
        let (mut near, mut far) = pair(1024).await;
        let (from, me) = (peer(1, opening), peer(2, accepting));
        let handshake = HandshakeRequest { from, to, purpose: Purpose::Append, membership: None };
        let peers = Peers::new(None);
        let (opened, accepted) = tokio::join!(
            initiate(&mut near, &handshake, "m2:1", recorded_of_2, &peers),
            receive(&mut far, me, |from, _| recorded_of_1.filter(|_| from == 1), &peers)
        );
        if let Ok(disk) = &opened {
            assert_eq!(*disk, me.disk);
        }
        (opened, accepted.unwrap())
    }

    #[tokio::test]
    async fn a_node_that_looks_for_another_member_is_refused() {
        let (opened, accepted) = run_handshake([None, None], 3, [None, None]).await;
        assert!(opened.unwrap_err().to_string().contains("a different member"));
        assert_eq!(accepted, Err(Rejection::OtherMember));
    }

    #[tokio::test]
    async fn a_leader_of_an_earlier_release_gets_no_pings() {
        assert!(run_handshake([None, None], 2, [None, None]).await.1.unwrap().accepts_pings);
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
        let other = Some(DiskId::new());
        let (opened, accepted) = run_handshake([None, None], 2, [None, other]).await;
        let error = opened.unwrap_err();
        assert!(has_lost_its_disk(&error), "{error}");
        assert_eq!(accepted, Err(Rejection::LostDisk));

        let (opened, _) = run_handshake([None, None], 2, [other, None]).await;
        let error = opened.unwrap_err();
        assert!(error.to_string().contains("add it again"), "{error}");
        assert!(!has_lost_its_disk(&error), "the accepting end has lost its disk");
    }

    #[tokio::test]
    async fn a_node_that_has_lost_its_disk_cannot_stop_another_one() {
        let (recorded, other) = (Some(DiskId::new()), Some(DiskId::new()));
        let (opened, accepted) = run_handshake([None, None], 2, [recorded, other]).await;
        let error = opened.unwrap_err();
        assert!(!has_lost_its_disk(&error), "{error}");
        assert_eq!(accepted, Err(Rejection::LostDisk));
    }

    #[tokio::test]
    async fn members_of_different_clusters_are_rejected_and_one_without_a_cluster_is_accepted() {
        let (opening, accepting) = (ClusterId::new(), ClusterId::new());
        // Their disk ids also differ from the records, which must not halt either member.
        let disks = [Some(DiskId::new()), Some(DiskId::new())];
        let (opened, accepted) = run_handshake([Some(opening), Some(accepting)], 2, disks).await;
        assert_eq!(accepted, Err(Rejection::OtherCluster { opening, accepting }));
        let error = opened.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert!(error.to_string().contains(&accepting.to_string()), "{error}");
        assert!(!has_lost_its_disk(&error), "{error}");

        for clusters in [[Some(opening), Some(opening)], [Some(opening), None], [None, Some(accepting)]] {
            let (opened, accepted) = run_handshake(clusters, 2, [None, None]).await;
            opened.unwrap();
            assert_eq!(accepted.unwrap().handshake.from.cluster, clusters[0]);
        }
    }
}
