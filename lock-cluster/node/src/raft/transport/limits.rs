//! The transport's limits and timeouts, which the simulation uses too.
//!
//! The values are for the default [`Timing`](crate::Timing). The connect and stall deadlines and
//! [`CALL_OVERDUE`] scale with it; the intervals and the idle deadline are fixed.

use std::time::Duration;

/// The most in-flight requests to one follower. This bounds the memory that a slow follower costs the leader.
pub const WINDOW: usize = 256;
/// The timeout for connecting, including the handshake: three round trips, plus time for a TCP
/// retransmission.
pub const CONNECT_DEADLINE: Duration = Duration::from_secs(5);
/// How many spare connections a member keeps to each peer for RPCs, and how many for replication.
pub const SPARES: usize = 2;
/// How often the prober measures the round trip to each peer, and replaces used spares.
pub const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// The delay before reconnecting to a follower. It is short, so that the leader reaches a restarted member
/// before that member starts an election.
pub const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
/// How long a connection with pending writes or responses may make no progress.
pub const STALL_DEADLINE: Duration = Duration::from_secs(2);
/// The stall deadline for snapshots. It is longer, because a failed transfer restarts from the beginning.
pub(super) const SNAPSHOT_STALL_DEADLINE: Duration = Duration::from_secs(10);
/// How often a member pings the sender while it receives a large message.
pub(super) const PROGRESS_PING_INTERVAL: Duration = Duration::from_millis(500);
/// How long an RPC waits before it also tries a new connection. Dead spares must be closed before an election
/// ends, or the new leader would replicate over them.
pub const CALL_OVERDUE: Duration = Duration::from_millis(500);
/// How often an idle connection sends a ping (an empty frame).
pub(super) const IDLE_PING_INTERVAL: Duration = Duration::from_secs(10);
/// The receiver closes a connection that has been idle this long: more than two ping intervals.
pub(super) const IDLE_DEADLINE: Duration = Duration::from_secs(25);
