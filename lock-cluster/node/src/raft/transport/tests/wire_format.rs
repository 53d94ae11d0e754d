//! Pins the wire format, because different releases interoperate during an upgrade.
//!
//! Many messages are openraft's types, and the encoding has no field names. So an openraft update could
//! change them without a compile error.

use std::collections::{BTreeMap, BTreeSet};

use openraft::impls::{Entry, EntryPayload};
use openraft::raft::{
    AppendEntriesRequest, AppendError, ConflictHint, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::pair;
use crate::raft::integrity::divergence::LogClaim;
use crate::raft::integrity::stale_copy::{ObservedProgress, Progress};
use crate::raft::storage::identity::PeerId;
use crate::raft::transport::channel::{PATTERN, PROTOCOL};
use crate::raft::transport::handshake::{HandshakeRequest, HandshakeResponse, Purpose, Rejection, initiate};
use crate::raft::transport::messages::{
    AppendResponse, PeerRequest, PeerResponse, PeerStatus, SnapshotHeader, SnapshotResult, WireVoteRequest,
};
use crate::raft::transport::peers::{HandshakeExtension, Peers};
use crate::raft::types::{Batch, C, CommittedLeaderId, Membership, PeerNode, Position, Vote};
use crate::raft::{ClusterId, DiskId};
use crate::replica::BatchContent;

const DISK: DiskId = DiskId(Uuid::from_bytes([0xdd; 16]));
const CLUSTER: ClusterId = ClusterId(Uuid::from_bytes([0xcc; 16]));

/// Asserts that the message encodes to `hex`, and survives a round trip. In `hex`, spaces separate the
/// fields, and `MEMBERS`, `DISK` and `CLUSTER` stand for the encodings of those fixtures.
#[track_caller]
fn assert_bytes<T: Serialize + DeserializeOwned>(message: T, hex: &str) {
    // A UUID is encoded as its length (hex 10) and its 16 bytes.
    let expected = hex
        .replace("MEMBERS", "01 0102 01 02 0170 0163 01DISK 01CLUSTER")
        .replace("DISK", &format!("10{}", "dd".repeat(16)))
        .replace("CLUSTER", &format!("10{}", "cc".repeat(16)));

    let bytes = postcard::to_vec(&message).unwrap();
    let actual: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(actual, expected.replace(' ', ""));

    let decoded: T = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(postcard::to_vec(&decoded).unwrap(), bytes);
}

/// A position in term 4. `at(7)` encodes to `0407`, and `Some(at(7))` to `010407`.
fn at(index: u64) -> Position {
    Position { leader_id: CommittedLeaderId::new(4), index }
}

/// The vote of member 2 as the leader of term 5. It encodes to `05010201`.
fn leader_vote() -> Vote {
    Vote::new_committed(5, 2)
}

fn vote_request(is_transfer: bool) -> VoteRequest<C> {
    let leadership_transfer_from = is_transfer.then(|| Vote::new_committed(4, 1));
    VoteRequest { vote: Vote::new(5, 2), last_log_id: Some(at(7)), leadership_transfer_from }
}

fn members() -> openraft::Membership<u64, PeerNode> {
    let node =
        PeerNode { peer_addr: "p".into(), client_url: "c".into(), disk: Some(DISK), cluster: Some(CLUSTER) };
    openraft::Membership::new(vec![BTreeSet::from([2])], BTreeMap::from([(2, node)])).unwrap()
}

#[test]
fn the_handshake_encoding_is_stable() {
    assert_eq!(PATTERN, "Noise_NNpsk0_25519_ChaChaPoly_SHA256");
    assert_eq!(PROTOCOL, &b"lock-node peers 9"[..]);

    let from = PeerId { member: 2, disk: DISK, cluster: Some(CLUSTER) };
    for (purpose, code) in [(Purpose::Append, "00"), (Purpose::Rpc, "01"), (Purpose::Snapshot, "02")] {
        let handshake = HandshakeRequest { from, to: 3, purpose, membership: Some(at(7)) };
        assert_bytes(handshake, &format!("02 DISK 01CLUSTER 03 {code} 010407"));
    }

    let response = |rejection| HandshakeResponse { disk: DISK, rejection };
    assert_bytes(response(None), "DISK 00");
    assert_bytes(response(Some(Rejection::OtherMember)), "DISK 0100");
    let other = Rejection::OtherCluster { opening: CLUSTER, accepting: CLUSTER };
    assert_bytes(response(Some(other)), "DISK 0101 CLUSTER CLUSTER");
    assert_bytes(response(Some(Rejection::LostDisk)), "DISK 0102");
}

#[test]
fn the_handshake_extension_encoding_is_stable() {
    let seen = Some(ObservedProgress { disk: DISK, progress: Progress { term: 5, last: Some(at(7)) } });
    let extension = Some(HandshakeExtension { peer_addr: "p".into(), client_url: "c".into(), seen });
    let response = HandshakeResponse { disk: DISK, rejection: None };
    assert_bytes((response, extension), "DISK 00 01 0170 0163 01DISK 05 010407");
}

#[tokio::test]
async fn the_first_frame_ends_with_a_true_flag_and_the_dialed_address() {
    let (mut near, mut far) = pair(1024).await;
    let from = PeerId { member: 2, disk: DISK, cluster: None };
    let handshake = HandshakeRequest { from, to: 3, purpose: Purpose::Append, membership: None };
    let peers = Peers::new(None);

    // The far end closes the connection without a response.
    let read_frame = async move {
        let frame = far.receiver.expect_frame().await.unwrap();
        drop(far);
        frame
    };
    let (_, frame) = tokio::join!(initiate(&mut near, &handshake, "p", None, &peers), read_frame);

    // The request is followed by no extension, the flag, and the address with its length.
    let request = postcard::to_vec(&handshake).unwrap();
    assert_eq!(frame[..], [&request[..], &[0, 1, 1, b'p']].concat());
}

#[test]
fn the_rpc_encoding_is_stable() {
    let request = |is_transfer| WireVoteRequest::new(vote_request(is_transfer));
    assert_bytes(PeerRequest::Vote(request(true)), "00 05010200 010407 01");
    assert_bytes(PeerRequest::PreVote(request(false)), "01 05010200 010407 00");
    assert_bytes(
        PeerRequest::TransferLeader(TransferLeaderRequest::new(leader_vote(), 3, Some(at(7)))),
        "02 05010201 03 010407",
    );
    assert_bytes(PeerRequest::Status(Some(at(7))), "03 010407");
    assert_bytes(
        PeerResponse::Vote(VoteResponse::new(leader_vote(), Some(at(7)), false)),
        "00 05010201 00 010407",
    );
    assert_bytes(PeerResponse::LeaderTransferred, "01");
    assert_bytes(
        PeerResponse::Status(PeerStatus { has_cluster: true, removed: Some(at(7)) }),
        "02 01 010407",
    );
    assert_bytes(PeerResponse::Failed("x".into()), "03 0178");
    assert_bytes(PeerRequest::Confirm(LogClaim { leader: leader_vote(), entry: at(7) }), "04 05010201 0407");
    assert_bytes(PeerResponse::Confirmed(true), "04 01");
}

#[test]
fn the_append_entries_encoding_is_stable() {
    let batch = Batch::encode(&BatchContent { at: lock_core::ClusterTime::from_ms(9), commands: Vec::new() });
    let payloads = [EntryPayload::Blank, EntryPayload::Normal(batch), EntryPayload::Membership(members())];
    let entries = (7..).zip(payloads).map(|(index, payload)| Entry { log_id: at(index), payload }).collect();
    assert_bytes(
        AppendEntriesRequest::<C> {
            vote: leader_vote(),
            prev_log_id: Some(at(6)),
            entries,
            leader_commit: Some(at(3)),
        },
        "05010201 010406 03 0407 00 0408 01 03020900 0409 02 MEMBERS 010403",
    );

    assert_bytes::<StreamAppendResult<C>>(Ok(Some(at(7))), "00 010407");
    assert_bytes::<StreamAppendResult<C>>(Err(StreamAppendError::Conflict(at(7))), "01 00 0407");
    assert_bytes::<StreamAppendResult<C>>(
        Err(StreamAppendError::HigherVote(leader_vote())),
        "01 01 05010201",
    );
}

#[test]
fn the_snapshot_encoding_is_stable() {
    let membership = Membership::new(Some(at(6)), members());
    let header = SnapshotHeader { vote: leader_vote(), last: Some(at(7)), membership, state_bytes: 300 };
    assert_bytes(header, "05010201 010407 010406 MEMBERS ac02");
    assert_bytes(SnapshotResult::Done(leader_vote()), "00 05010201");
    assert_bytes(SnapshotResult::Failed("x".into()), "01 0178");
}

#[test]
fn the_conflict_hint_follows_the_append_result() {
    let conflict = |hint| Err(AppendError::Conflict { log_id: at(7), hint });
    let hinted = conflict(Some(ConflictHint::new(vec![at(3)])));
    let bytes = postcard::to_vec(&AppendResponse::new(hinted.clone())).unwrap();

    // The first four bytes are the conflict, and the other four the hint.
    assert_eq!(bytes, [1, 0, 4, 7, 1, 1, 4, 3]);
    assert_eq!(AppendResponse::decode(&bytes).unwrap(), hinted);

    let bytes = postcard::to_vec(&AppendResponse::new(conflict(None))).unwrap();
    assert_eq!(bytes, [1, 0, 4, 7, 0]);
    assert_eq!(AppendResponse::decode(&bytes).unwrap(), conflict(None));
}

#[test]
fn a_leadership_transfer_counts_only_for_a_voter_in_the_previous_term() {
    // The candidate is in term 5.
    // (whether it claims a transfer, the voter's term, whether the voter treats it as one)
    let cases = [(true, 4, true), (false, 4, false), (true, 3, false), (true, 5, false)];
    for (is_transfer, own_term, counts_as_transfer) in cases {
        let received =
            WireVoteRequest::new(vote_request(is_transfer)).into_request(Vote::new_committed(own_term, 1));
        assert_eq!(received, vote_request(counts_as_transfer));
    }
}
