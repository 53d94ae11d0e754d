//! The network between members.
//!
//! Each TCP connection is encrypted with the cluster's secret (`channel`), and begins with a `handshake` in
//! which both ends identify themselves. It then carries length-prefixed `messages` of one kind, and their
//! responses in the same order:
//!
//! * **Append** connections carry pipelined `AppendEntries` requests (`replication_stream`). The leader keeps
//!   two per follower, so that a heartbeat never waits behind a megabyte of entries.
//! * **RPC** connections carry votes, pre-votes, leadership transfers and status queries, one at a time.
//! * **Snapshot** connections carry one snapshot, in chunks (`snapshot_transfer`).
//!
//! `client` implements openraft's network traits, and `server` serves the peer port. The `connection_pool`
//! opens connections, and the `prober` keeps spare ones open for the next election. Both report
//! unreachable peers to `outages`, for the log.
//!
//! A peer may be slow, dead or hostile. So a frame's size is checked before memory is allocated, every wait
//! has a deadline (`limits`), and unauthenticated connections are limited in number and duration.

mod channel;
mod client;
mod commit_hold;
mod connection_pool;
mod errors;
mod handshake;
mod latency_injection;
pub mod limits;
mod messages;
mod outages;
mod peers;
mod prober;
mod replication_stream;
mod server;
mod snapshot_transfer;
#[cfg(test)]
mod tests;

pub(crate) use channel::Key;
pub use commit_hold::CommitHold;
pub(crate) use connection_pool::PeerNetwork;
pub(crate) use peers::{LocalMember, Peers};
pub(crate) use prober::probe_peers;
pub(crate) use server::PeerPort;
