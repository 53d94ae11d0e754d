//! openraft's type configuration, and the types of log entries.
//!
//! Leader ids are the textbook ones (`leader_id_std`): a term has one leader at most, and a log id is `(term,
//! index)`.
//!
//! One log entry is one [`Batch`]. The leader encodes its commands **once**; the same bytes go into its log,
//! to the followers and into their logs, and are decoded when the entry is applied. A busy lock cluster is
//! limited by its CPU, not its disk.

use std::fmt;
use std::marker::PhantomData;
use std::{cmp, io};

use bytes::Bytes;
use derive_more::Display;
use lock_core::Reply;
use openraft::impls::{Entry, EntryPayload, InlineBatch, LogId, OneshotResponder, leader_id_std};
use openraft::storage::SnapshotMeta;
use openraft::vote::RaftLeaderId;
use openraft::{ChangeMembers, OptionalSend, RaftTypeConfig, StoredMembership};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::ids::{ClusterId, DiskId};
use crate::replica::BatchContent;
use crate::runtime::{ServiceRt, Tokio};

/// A member's id.
pub type NodeId = u64;

/// A term and its candidate.
pub(crate) type LeaderId = leader_id_std::LeaderId<u64, NodeId>;
/// The leader id within a log id, which is only the term.
pub(crate) type CommittedLeaderId = <LeaderId as RaftLeaderId>::Committed;
/// A log id: term and index.
pub type Position = LogId<CommittedLeaderId>;
/// A vote; when it is committed, its candidate leads.
pub type Vote = openraft::Vote<LeaderId>;
/// The voters and the learners.
pub type Members = openraft::Membership<NodeId, PeerNode>;
/// The content of a log entry.
pub type Payload = EntryPayload<Batch, Members>;
/// An entry of the log.
pub type LogEntry = Entry<CommittedLeaderId, Payload>;
/// A membership, and the log id of the entry that set it.
pub(crate) type Membership = StoredMembership<CommittedLeaderId, Members>;
/// The last entry and the members in a snapshot.
pub(crate) type Meta = SnapshotMeta<CommittedLeaderId, Members>;
/// A snapshot with the encoded state.
pub type Snapshot = openraft::storage::Snapshot<CommittedLeaderId, Members, Bytes>;

/// Returns the size of an entry's commands, the only part that can be large.
pub fn content_bytes(payload: &Payload) -> usize {
    match payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// openraft's type configuration for one runtime. openraft's macro cannot make a generic one.
pub struct Cfg<R>(PhantomData<fn() -> R>);

/// The type configuration of a real member.
pub(super) type C = Cfg<Tokio>;

impl<R: ServiceRt> RaftTypeConfig for Cfg<R> {
    type D = Batch;
    type R = Vec<Reply>;
    type NodeId = NodeId;
    type Node = PeerNode;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Membership = Members;
    type MembershipEdit = ChangeMembers<NodeId, PeerNode>;
    type Payload = Payload;
    type Entry = LogEntry;
    type AsyncRuntime = R;
    type Responder<T>
        = OneshotResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = anyerror::AnyError;
}

// Implemented by hand, because a derive would also require these traits of `R`.
impl<R> Clone for Cfg<R> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<R> Copy for Cfg<R> {}
impl<R> Default for Cfg<R> {
    fn default() -> Self {
        Self(PhantomData)
    }
}
impl<R> fmt::Debug for Cfg<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cfg")
    }
}
impl<R> PartialEq for Cfg<R> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
impl<R> Eq for Cfg<R> {}
impl<R> PartialOrd for Cfg<R> {
    fn partial_cmp(&self, other: &Self) -> Option<cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl<R> Ord for Cfg<R> {
    fn cmp(&self, _: &Self) -> cmp::Ordering {
        cmp::Ordering::Equal
    }
}

/// A member, as the log records it.
#[derive(Clone, Debug, Default, Display, PartialEq, Eq, Serialize, Deserialize)]
#[display("{peer_addr}")]
pub struct PeerNode {
    /// `host:port` for peers.
    pub peer_addr: String,
    /// Base URL for clients.
    pub client_url: String,
    /// Its disk id; `None` until the leader has seen it.
    pub disk: Option<DiskId>,
    /// The cluster id, which is the same for all members. It ties a log or a snapshot to its cluster.
    pub cluster: Option<ClusterId>,
}

/// The encoded commands of one log entry.
#[derive(Clone, Display, PartialEq, Eq)]
#[display("{} bytes", _0.len())]
pub struct Batch(Bytes);

impl Batch {
    /// The format version, which is the first byte of every batch. A member stops if it finds an unknown one.
    const FORMAT: u8 = 2;
    /// The format of version 0.1, which also recorded the leader.
    const LEGACY_FORMAT: u8 = 1;

    /// Encodes commands.
    pub(crate) fn encode(content: &BatchContent) -> Self {
        let bytes = postcard::serialize_with_flavor(content, vec![Self::FORMAT])
            .expect("plain values always encode into memory");
        Self(Bytes::from(bytes))
    }

    /// Decodes the commands. An error means that this program cannot read the log.
    pub(crate) fn decode(&self) -> io::Result<BatchContent> {
        let invalid = |message| io::Error::new(io::ErrorKind::InvalidData, message);
        let unreadable = |error| invalid(format!("a batch in the log is unreadable: {error:?}"));

        match self.0.split_first() {
            Some((&Self::FORMAT, content)) => postcard::from_bytes(content).map_err(unreadable),
            Some((&Self::LEGACY_FORMAT, content)) => {
                let (at, _leader, commands): (_, NodeId, _) =
                    postcard::from_bytes(content).map_err(unreadable)?;
                Ok(BatchContent { at, commands })
            }
            Some((format, _)) => Err(invalid(format!(
                "a batch in the log has format {format}, this program knows {}",
                Self::FORMAT
            ))),
            None => Err(invalid("a batch in the log is empty".to_owned())),
        }
    }
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Batch({} bytes)", self.0.len())
    }
}

impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        Ok(Self(Bytes::copy_from_slice(bytes)))
    }
}

#[cfg(test)]
mod tests {
    use lock_core::{ClusterTime, Command};

    use super::*;

    #[test]
    fn a_batch_survives_the_log_and_the_wire() {
        let content = BatchContent {
            at: ClusterTime::from_ms(1_234),
            commands: vec![Command::Expire, Command::Expire],
        };
        let batch = Batch::encode(&content);

        let wire = postcard::to_vec(&batch).unwrap();
        let received: Batch = postcard::from_bytes(&wire).unwrap();

        assert_eq!(received, batch);
        assert_eq!(received.decode().unwrap(), content);
    }

    #[test]
    fn a_batch_of_a_newer_format_is_refused() {
        const UNKNOWN_FORMAT: u8 = 9;
        let batch = Batch(Bytes::from_static(&[UNKNOWN_FORMAT, 1, 2, 3]));
        let error = batch.decode().unwrap_err();
        assert!(error.to_string().contains("format 9"), "{error}");
    }
}
