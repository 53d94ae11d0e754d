//! The decisions of a client, without I/O, clocks or randomness: the caller passes in the time and the random
//! numbers.
//!
//! * [`Session`]: when to send a keep-alive, from when on the session counts as lost, what an answer means
//!   for an attempt.
//! * [`Route`]: which member to ask next, and when.
//!
//! [`LockClient`](crate::LockClient) runs these rules over real connections. The simulation (`lock-sim`) runs
//! the same rules against a simulated cluster, with clocks that differ and messages that are lost.
//!
//! All times are durations since any fixed moment, on a clock that continues while the machine sleeps.

mod ids;
mod route;
mod session;

pub use route::{NodeUrl, Nodes, Route};
pub use session::{Acquired, Session};
