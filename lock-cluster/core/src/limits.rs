//! The limits of the state. Without them, a client could fill the memory of all members.
//!
//! All members must reject the same commands, so the limits are constants rather than settings. Those in
//! [`Limits`] are stored in each snapshot, and tests can lower them.

use serde::{Deserialize, Serialize};

/// Longest name of a lock, in bytes.
pub const NAME_BYTES_MAX: usize = 256;
/// Longest label of a session, in bytes.
pub const LABEL_BYTES_MAX: usize = 128;
/// Maximum number of locks in one request.
pub const NAMES_PER_ACQUISITION_MAX: usize = 16;
/// Shortest time to live of a session.
pub const TTL_MS_MIN: u64 = 500;
/// Longest time to live of a session.
pub const TTL_MS_MAX: u64 = 300_000;
/// Longest time that a request may wait for its locks.
pub const WAIT_MS_MAX: u64 = 60_000;

/// Highest value to which an administrator can raise the fencing token counter. This leaves three quarters of
/// the `u64` range for grants. The limit is also below 2^63, so databases can store the tokens as signed
/// numbers.
pub(crate) const TOKEN_FLOOR_MAX: u64 = 1 << 62;

/// Highest value to which a client can raise that counter when it opens a session. It is lower than an
/// administrator's limit, so that a restore is still possible if a client sends a wrong value.
pub const CLIENT_TOKEN_FLOOR_MAX: u64 = 1 << 61;

/// Maximum number of acquisitions (requests for locks) stored for one session: waiting ones, granted ones,
/// and finished ones that the client has not acknowledged.
pub const ACQUISITIONS_PER_SESSION_MAX: usize = 1_024;

/// The limits on the size of the state. Types such as `LockName` and `TtlMs` check their own limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// See [`ACQUISITIONS_PER_SESSION_MAX`].
    pub acquisitions_per_session: usize,
    /// Maximum number of requests that wait for one name.
    pub waiters_per_name: usize,
    /// Maximum number of open sessions.
    pub sessions: usize,
    /// Maximum number of names that are locked or waited for.
    pub names: usize,
    /// Maximum number of acquisitions that the state remembers for all sessions together.
    pub acquisitions: usize,
}

impl Limits {
    /// The limits of a real cluster.
    pub const STANDARD: Self = Self {
        acquisitions_per_session: ACQUISITIONS_PER_SESSION_MAX,
        waiters_per_name: 4_096,
        sessions: 65_536,
        names: 1_000_000,
        acquisitions: 1_000_000,
    };
}
