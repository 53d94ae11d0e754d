//! Checks which node is at the other end of a connection, and whether it belongs to this cluster.
//!
//! Both ends know the cluster's secret when this begins (`channel.rs`). The opening end sends a [`HandshakeRequest`],
//! the accepting end a [`HandshakeResponse`], which may be a refusal. An end is refused when
//!
//! * it looks for another member: addresses change hands;
//! * it belongs to another cluster, which has the same secret;
//! * its disk is not the one that the log records for this member: then its votes and entries are lost, and
//!   it must not take part until it was removed and added again (decision 0016).
//!
//! The last refusal stops a node. So it counts only from a node whose own disk is the one that the log
//! records.
//!
//! The opening end also sends the position of the newest membership that it knows. A node that knows an older
//! one has an outdated record of disks, and does not refuse anyone because of it.
//!
//! Both ends add [`HandshakeExtension`] to their greeting. A member that they show to be an older copy closes
//! the connection. Only the notes of the accepting end can change anything (`peers.rs`).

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
    /// The member that the opening end looks for.
    pub(super) to: u64,
    pub(super) purpose: Purpose,
    /// The newest membership that the opening end knows.
    pub(super) membership: Option<Position>,
}

/// A greeting that was accepted.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Accepted {
    pub(super) handshake: HandshakeRequest,
    /// Whether empty frames may come between the answers to its entries. Releases before 0.7 would
    /// take them for answers.
    pub(super) accepts_pings: bool,
}

/// The answer. A refusal ends the connection.
#[derive(Serialize, Deserialize)]
pub(super) struct HandshakeResponse {
    pub(super) disk: DiskId,
    pub(super) rejection: Option<Rejection>,
}

/// Why a node was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(super) enum Rejection {
    #[error("it looks for another member")]
    OtherMember,
    #[error(
        "it belongs to cluster {opening}, not to {accepting}: the addresses of two clusters are mixed up"
    )]
    OtherCluster { opening: ClusterId, accepting: ClusterId },
    #[error(
        "it has another disk than the log records for this member, so what it voted and acknowledged is \
         lost. Remove the member, and add it again with an empty data directory. Start it without \
         --bootstrap, or with all members in --member"
    )]
    LostDisk,
}

/// This node was refused.
#[derive(Debug, thiserror::Error)]
#[error("the peer refused this member: {0}")]
struct Rejected(Rejection);

/// Whether this node was refused because it has lost its disk.
pub(super) fn has_lost_its_disk(error: &io::Error) -> bool {
    let refused = error.get_ref().and_then(|inner| inner.downcast_ref::<Rejected>());
    refused.is_some_and(|Rejected(why)| *why == Rejection::LostDisk)
}

/// Says hello, and returns the disk of the accepting end. It must be the `recorded` one, if there is a
/// record. `called_at` is the address to which the channel was opened.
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
        None if !is_recorded => Err(denied(format!("the peer was refused: {}", Rejection::LostDisk))),
        None => peers.apply_extension(handshake.to, called_at, disk, extension).map(|()| disk),
    }
}

/// Receives the hello of an opening end, and answers it. `recorded` returns the disk that a member must have,
/// given the newest membership that it knows.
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
        // Releases before 0.8 do not say which address they have called.
        if let Ok((.., called_at)) =
            decode::<(HandshakeRequest, Option<HandshakeExtension>, bool, String)>(&frame)
        {
            peers.note_call_at(&called_at);
        }
    }
    channel
        .sender
        .send(&(HandshakeResponse { disk: me.disk, rejection }, peers.extension_for(handshake.from.member)))
        .await?;
    match rejection {
        Some(rejection) => Ok(Err(rejection)),
        None => Ok(Ok(Accepted { handshake, accepts_pings })),
    }
}

/// Returns why the sender of this hello must be refused, if it must.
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

    type Met = (io::Result<DiskId>, Result<Accepted, Rejection>);

    fn peer(member: u64, cluster: Option<ClusterId>) -> PeerId {
        PeerId { member, disk: DiskId::new(), cluster }
    }

    /// Member 1 looks for member `to`, and member 2 accepts. Each has a record of the other's disk.
    async fn meet(
        [opening, accepting]: [Option<ClusterId>; 2],
        to: u64,
        [recorded_of_2, recorded_of_1]: [Option<DiskId>; 2],
    ) -> Met {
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
        let (opened, accepted) = meet([None, None], 3, [None, None]).await;
        assert!(opened.unwrap_err().to_string().contains("another member"));
        assert_eq!(accepted, Err(Rejection::OtherMember));
    }

    #[tokio::test]
    async fn a_leader_of_an_earlier_release_gets_no_signs_of_life() {
        assert!(meet([None, None], 2, [None, None]).await.1.unwrap().accepts_pings);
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
        let (opened, accepted) = meet([None, None], 2, [None, other]).await;
        let error = opened.unwrap_err();
        assert!(has_lost_its_disk(&error), "{error}");
        assert_eq!(accepted, Err(Rejection::LostDisk));

        let (opened, _) = meet([None, None], 2, [other, None]).await;
        let error = opened.unwrap_err();
        assert!(error.to_string().contains("add it again"), "{error}");
        assert!(!has_lost_its_disk(&error), "the accepting end has lost its disk");
    }

    #[tokio::test]
    async fn a_node_that_has_lost_its_disk_cannot_stop_another_one() {
        let (recorded, other) = (Some(DiskId::new()), Some(DiskId::new()));
        let (opened, accepted) = meet([None, None], 2, [recorded, other]).await;
        let error = opened.unwrap_err();
        assert!(!has_lost_its_disk(&error), "{error}");
        assert_eq!(accepted, Err(Rejection::LostDisk));
    }

    #[tokio::test]
    async fn members_of_different_clusters_refuse_each_other_and_one_of_none_is_welcome() {
        let (opening, accepting) = (ClusterId::new(), ClusterId::new());
        // Their disks differ from the records, too. No node stops because of that.
        let disks = [Some(DiskId::new()), Some(DiskId::new())];
        let (opened, accepted) = meet([Some(opening), Some(accepting)], 2, disks).await;
        assert_eq!(accepted, Err(Rejection::OtherCluster { opening, accepting }));
        let error = opened.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert!(error.to_string().contains(&accepting.to_string()), "{error}");
        assert!(!has_lost_its_disk(&error), "{error}");

        for clusters in [[Some(opening), Some(opening)], [Some(opening), None], [None, Some(accepting)]] {
            let (opened, accepted) = meet(clusters, 2, [None, None]).await;
            opened.unwrap();
            assert_eq!(accepted.unwrap().handshake.from.cluster, clusters[0]);
        }
    }
}
