//! The lock cluster's client protocol: its requests, responses and errors.
//!
//! * [`Call`] and [`CallResponse`]: a session's five calls, and their responses.
//! * [`Problem`]: an error response, which may mean that the outcome is unknown.
//! * [`LockList`], [`ClusterStatus`], …: the responses for tools and administrators.
//!
//! All types serialize to JSON for HTTP. A session's calls can also use the *pipe*, a binary protocol that
//! multiplexes them over one connection. It costs both ends about half as much as JSON over HTTP.
//!
//! # The pipe's protocol
//!
//! A pipe starts as an HTTP upgrade on a member's client port:
//!
//! ```text
//! GET /v1/pipe HTTP/1.1
//! Connection: upgrade
//! Upgrade: lock-pipe/5
//! ```
//!
//! After the member's 101 response, both ends send length-prefixed *frames*: a little-endian `u32`, then that
//! many bytes. A frame holds one [`Request`] or one [`Response`], in [postcard]'s encoding (below). Responses
//! arrive in any order, and carry their request's `id`.
//!
//! An empty frame is a ping, which the member echoes. A member closes a connection whose client has sent
//! nothing for [`SILENCE_MAX`]. It checks at that interval, so closing can take twice as long.
//!
//! With the header `Prefer: batching-delay` (RFC 7240), the leader may delay a call to batch it with a later
//! one:
//!
//! * a release for up to 20 ms, unless a request waits for its lock. The response is sent only once the
//!   release has been applied.
//! * an acquire for up to 5 ms, while any lock of the cluster has waiters.
//!
//! A member may ignore this header.
//!
//! [postcard]: https://postcard.jamesmunns.com/wire-format
//!
//! | type | encoding |
//! |---|---|
//! | unsigned integer | a varint (LEB128): 7 bits per byte, lowest first, top bit set in all but the last |
//! | string, list, UUID (16 bytes) | their length as a varint, then the bytes or elements |
//! | optional | `0`, or `1` and the value |
//! | enum | the position of the variant, from 0, as a varint, then its fields in order |
//! | struct | its fields in order, without padding |
//!
//! # Rules
//!
//! * The client chooses the `id` of a call, and may reuse it after the response.
//! * The member closes the connection after a frame that is too long ([`REQUEST_BYTES_MAX`]) or unreadable.
//! * When the connection ends, the member abandons all pending acquires, as it does when a client of the HTTP
//!   API disconnects. To abandon a single acquire, send a release.
//! * Without a response, the outcome is unknown. The client retries with the same session id and acquire id,
//!   over any connection. Such a retry is idempotent: it never causes a second grant.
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
    Acquire, Call, CallResponse, CallResult, Granted, KeepAlive, KeptAlive, OpenSession, Opened, Request,
    Response,
};
pub use write_deadline::{WRITE_DEADLINE, WriteDeadline};

/// The path of the upgrade request.
pub const PATH: &str = "/v1/pipe";
/// The protocol to which the connection is upgraded.
pub const PROTOCOL: &str = "lock-pipe/5";
/// The value of `Prefer` with which a client allows the leader to delay its calls.
pub const BATCHING_DELAY: &str = "batching-delay";
/// The size limit for a request. The largest acquire has 16 names of 256 bytes, which fill half of it.
pub const REQUEST_BYTES_MAX: usize = 8 * 1024;
/// The idle timeout: how long a client may send nothing over its connection.
pub const SILENCE_MAX: Duration = Duration::from_secs(75);
/// The size limit for a response. Even a keep-alive response with 1,000 broken acquire ids fits easily.
pub const RESPONSE_BYTES_MAX: usize = 64 * 1024;
