//! Limits and deadlines of the links between members. The simulation's links have the same.
//!
//! The deadlines are those of the default [`Timing`](crate::Timing), and grow with it.

use std::time::Duration;

/// Requests to one follower without an answer. Together with their size it limits what a slow follower costs
/// the leader.
pub const WINDOW: usize = 256;
/// Connecting and the handshake together: three round trips, and time for TCP to repeat a lost packet.
pub const CONNECT_DEADLINE: Duration = Duration::from_secs(5);
/// The connections that a member keeps ready to each other one, for calls and again for entries.
pub const SPARES: usize = 2;
/// How often a member measures its round trip to each other one, and replaces used spares.
pub const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// From a failed connection for entries to the next try. Short, because a member that comes back must be
/// contacted by its leader before it asks for votes.
pub const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
/// How long a connection may make no progress while a byte waits to be written or an answer is to come.
pub const STALL_DEADLINE: Duration = Duration::from_secs(2);
/// The same for a snapshot. Longer, because a snapshot begins again after a failure.
pub(super) const SNAPSHOT_STALL_DEADLINE: Duration = Duration::from_secs(10);
/// How often a member that is receiving a large message says so, with an empty frame.
pub(super) const PROGRESS_EVERY: Duration = Duration::from_millis(500);
/// How long a call waits for its answer before it also tries a new connection. Short enough that dead
/// spares are closed before an election ends, or the new leader would send its entries over them.
pub const CALL_OVERDUE: Duration = Duration::from_millis(500);
/// How often a silent connection sends an empty frame.
pub(super) const PING_EVERY: Duration = Duration::from_secs(10);
/// After so much silence the receiving end closes a connection: more than two signs of life.
pub(super) const IDLE_DEADLINE: Duration = Duration::from_secs(25);
