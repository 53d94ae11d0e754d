//! The client's protocol logic, without I/O, clocks or randomness (sans-I/O). The caller supplies the time
//! and random numbers.
//!
//! * [`Session`]: when to send a keep-alive, when the session counts as lost, what a response means for an
//!   attempt.
//! * [`Route`]: which member to ask next, and when.
//!
//! [`LockClient`](crate::LockClient) runs these rules over real connections. The simulation (`lock-sim`) runs
//! the same rules against a simulated cluster, with clock drift and message loss.
//!
//! All times are durations since an arbitrary fixed epoch, on a clock that keeps running during system
//! suspend.

mod ids;
mod route;
mod session;

pub use route::{NodeUrl, Nodes, Route};
pub use session::{Acquired, Session};
