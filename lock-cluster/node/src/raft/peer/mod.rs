//! Connections between members.
//!
//! Every connection is encrypted with the cluster's secret (`channel`). Then both ends say who they are
//! (`hello`). What follows are length-delimited frames, and their answers in the same order:
//!
//! * **append** connections carry `AppendEntries`. The leader keeps one to each follower for entries and one
//!   for heartbeats, so that a heartbeat never waits behind a megabyte of log. Many requests are sent before
//!   the first answer is back; the library's default would wait for each.
//! * **call** connections carry votes, pre-votes, leader transfers and questions about the membership
//!   (`founding`), one at a time.
//! * **snapshot** connections carry a header, the state in parts, and one answer.
//!
//! `network` opens the connections, and `standby` keeps some ready for the next election.
//! `older_copy` notices that this member has lost votes or entries, and `mark` remembers that.
//! `other_history` notices that it has committed other entries than the cluster.
//!
//! A peer may be slow, dead, stopped or hostile. So frames have a maximal size, which is checked before
//! memory is allocated; connecting, each write, each answer and each silence have a deadline; and connections
//! that have not proved to know the secret are few and short.
//!
//! The sending side has no task per connection. The library polls the stream of answers, and that also writes
//! the requests (`pump`). When the library drops the stream, nothing is left to abort.

mod channel;
mod client;
mod delayed;
mod failure;
mod founding;
mod hello;
mod mark;
mod messages;
mod network;
mod older_copy;
mod other_history;
pub mod pace;
mod peers;
mod pump;
#[cfg(test)]
mod reuse_tests;
mod server;
#[cfg(test)]
mod slow_line_tests;
mod standby;
#[cfg(test)]
mod test_support;
#[cfg(test)]
mod wire_tests;

pub(crate) use channel::Key;
pub(crate) use founding::Founding;
pub(crate) use mark::Mark;
pub(crate) use network::PeerNetwork;
pub(crate) use peers::{Own, Peers};
pub(crate) use server::PeerPort;
pub(crate) use standby::stand_by;
