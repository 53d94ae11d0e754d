//! What clients and members of the lock cluster send to each other.
//!
//! This crate is an interface: it is offered to other programs.
//!
//! * [`Call`] and [`Done`]: the five calls of a session, and their answers.
//! * [`Problem`]: why a request was not carried out.
//! * [`LockList`], [`ClusterStatus`], …: what tools and administrators ask for.
//!
//! All types are JSON, for HTTP. The calls of a session also travel over the *pipe*: one connection that
//! carries many calls at once in binary, which costs both ends about half as much as JSON over HTTP.
//!
//! # The pipe's protocol
//!
//! A pipe begins as a request to a member's client port:
//!
//! ```text
//! GET /v1/pipe HTTP/1.1
//! Connection: upgrade
//! Upgrade: lock-pipe/5
//! ```
//!
//! The member answers 101, and the connection is a pipe from then on. Both ends send *frames*: a length in
//! four bytes, little-endian, then that many bytes. A frame holds one [`Request`] or one [`Response`], in
//! [postcard]'s encoding (below). Answers come in any order; the `id` says to which call an answer belongs.
//!
//! An empty frame asks for an empty frame, so that a client can see that the member is alive. A member closes
//! the connection of a client that has sent nothing for [`SILENCE_MAX`] (it checks that often, so it may take
//! twice as long).
//!
//! With the header `Prefer: batching-delay` (RFC 7240), the leader may delay a call, to put it into the log
//! entry of a later one:
//!
//! * a release for up to 20 ms, unless a request waits for its lock. It is answered only when the lock is
//!   free.
//! * an acquire for up to 5 ms, while any lock of the cluster has waiters.
//!
//! A member may ignore this header.
//!
//! [postcard]: https://postcard.jamesmunns.com/wire-format
//!
//! | type | encoding |
//! |---|---|
//! | unsigned number | LEB128: seven bits a byte, lowest first, the top bit set in all but the last |
//! | text, list, 16 bytes of a UUID | their length as such a number, then the bytes or elements |
//! | optional | `0`, or `1` and the value |
//! | enum | the position of the variant, from 0, as such a number, then its fields in order |
//! | struct | its fields in order, nothing between them |
//!
//! # Rules
//!
//! * The client chooses the `id` of a call, and may use it again after the answer.
//! * The member closes the connection after a frame that is too long ([`REQUEST_BYTES_MAX`]) or unreadable.
//! * When the connection ends, the member gives up all acquires that have no answer yet, as it does when a
//!   client of the HTTP API disconnects. To give up a single acquire, send a release.
//! * A client that got no answer does not know the outcome. It repeats the call with the same session and
//!   acquire id, over any connection, and gets the same answer.
//!
//! The order of variants and fields is part of the encoding. A change needs a new number in `Upgrade`.

mod admin;
pub mod frame;
mod log;
mod problem;
mod session;
mod write_deadline;

use std::time::Duration;

pub use admin::{
    AddMember, Backup, Break, Broken, ClusterStatus, Holder, Lock, LockList, MemberStatus, NodeStatus,
    Replication, Restored, Role, RoundTrip, Waiter,
};
pub use log::{ActionKind, LogTail, LoggedAction, LoggedEntry};
pub use problem::{Leader, Problem, Reason};
pub use session::{
    Acquire, Answer, Call, Done, Granted, KeepAlive, KeptAlive, OpenSession, Opened, Request, Response,
};
pub use write_deadline::{WRITE_DEADLINE, WriteDeadline};

/// Where a pipe begins.
pub const PATH: &str = "/v1/pipe";
/// The protocol to which the connection is upgraded.
pub const PROTOCOL: &str = "lock-pipe/5";
/// The value of `Prefer` with which a client allows the leader to delay its calls.
pub const BATCHING_DELAY: &str = "batching-delay";
/// The largest request. Sixteen names of 256 bytes fill half of it.
pub const REQUEST_BYTES_MAX: usize = 8 << 10;
/// How long a client may send nothing.
pub const SILENCE_MAX: Duration = Duration::from_secs(75);
/// The largest answer. A list of a thousand broken acquisitions fits several times.
pub const RESPONSE_BYTES_MAX: usize = 64 << 10;
