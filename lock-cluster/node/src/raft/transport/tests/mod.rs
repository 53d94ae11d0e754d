//! Tests that span several of the transport's modules, and fixtures for all of its tests.

mod connection_reuse;
mod slow_network;
mod wire_format;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::impls::{Entry, EntryPayload};
use openraft::raft::AppendEntriesRequest;
use tokio::io::{duplex, split};
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::channel::{Channel, Key, Side};
use super::{PeerNetwork, Peers, handshake};
use crate::NodeFaults;
use crate::raft::Identity;
use crate::raft::types::{Batch, C, CommittedLeaderId, Position, Vote};
use crate::replica::BatchContent;

/// Returns both ends of an in-memory channel with a buffer of `bytes`.
pub(super) async fn pair(bytes: usize) -> (Channel, Channel) {
    let (near, far) = duplex(bytes);
    let key = Key::new(None);
    let initiate = Channel::establish(near, split, &key, Side::Initiator);
    let accept = Channel::establish(far, split, &key, Side::Acceptor);
    let (near, far) = tokio::join!(initiate, accept);
    (near.unwrap(), far.unwrap())
}

/// A request with one entry of about this size.
pub(super) fn request(bytes: usize) -> AppendEntriesRequest<C> {
    let batch = Batch::encode(&BatchContent {
        at: lock_core::ClusterTime::ZERO,
        commands: vec![lock_core::Command::Expire; bytes],
    });
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: None,
        entries: vec![Entry {
            log_id: Position { leader_id: CommittedLeaderId::new(1), index: 1 },
            payload: EntryPayload::Normal(batch),
        }],
        leader_commit: None,
    }
}

/// A request of term 1 whose commit position is in `term`.
pub(super) fn with_commit_of_term(term: u64) -> AppendEntriesRequest<C> {
    let commit = Position { leader_id: CommittedLeaderId::new(term), index: 1 };
    AppendEntriesRequest { leader_commit: Some(commit), ..request(1) }
}

pub(super) fn identity(dir: &Path, id: u64) -> Arc<Identity> {
    Arc::new(Identity::load_or_create(dir, id).unwrap())
}

/// Returns the network of member 1, whose data directory is `dir`.
pub(super) fn network(dir: &Path) -> PeerNetwork {
    let peers = Arc::new(Peers::new(None));
    let faults = NodeFaults::new(false, &[]);
    PeerNetwork::new(Key::new(None), identity(dir, 1), peers, faults, BTreeMap::new())
}

/// Accepts one connection as the member `me`, and waits for `delay` before it responds to the handshake.
pub(super) async fn accept(
    listener: &TcpListener,
    me: &Identity,
    delay: Duration,
) -> std::io::Result<Channel> {
    let (stream, _) = listener.accept().await?;
    sleep(delay).await;
    let mut channel = Channel::accept(stream, &Key::new(None)).await?;
    handshake::receive(&mut channel, me.peer_id(), |_, _| None, &Peers::new(None)).await?.unwrap();
    Ok(channel)
}
