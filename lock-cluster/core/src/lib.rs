//! The rules of the lock service, as a state machine without clock, randomness and I/O.
//!
//! This crate is an interface: it is offered to other programs.
//!
//! [`LockState::apply`] takes one [`Command`] and the time at which it happens. It changes the state and
//! returns a [`Reply`] for the client and the [`Event`]s that the command caused. The same commands in the
//! same order always lead to the same state. This is all that Raft needs to replicate the locks: every member
//! applies the same log.
//!
//! ```
//! use lock_core::*;
//!
//! let mut state = LockState::new();
//! let ana = SessionId::new(uuid::Uuid::from_u128(1));
//! let open = Command::OpenSession { session_id: ana, ttl: TtlMs::new(5_000)?, label: Label::parse("ana")? };
//! state.apply(ClusterTime::from_ms(0), open);
//!
//! let acquire = Command::Acquire {
//!     session_id: ana,
//!     acquire_id: AcquireId::new(1),
//!     names: LockNames::parse(&["event/rock", "event/jazz"])?,
//!     wait: WaitMs::ZERO,
//!     delivery: Delivery::new(7),
//! };
//! let first = state.apply(ClusterTime::from_ms(10), acquire.clone()).reply;
//! assert!(matches!(first, Reply::Acquire(AcquireAnswer::Granted { .. })));
//!
//! // The reply was lost, so the client sends the request again with the same id. It gets the same reply.
//! assert_eq!(state.apply(ClusterTime::from_ms(900), acquire).reply, first);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The rules
//!
//! 1. **Everything belongs to a session.** When a session ends, its locks are released and its waiting
//!    requests are removed. Only keep-alives, and opening the session again, extend it.
//! 2. **Time is in the log.** The leader adds the time to each command. Only [`Command::Expire`] ends
//!    sessions and waits whose deadline has passed. A keep-alive that comes before it in the log saves the
//!    session.
//! 3. **First come, first served.** A request waits in the queue of each of its names, and gets all locks
//!    together when it is first in all queues. So there are no deadlocks. But a name can be free while a
//!    request for it waits, because the first in its queue still waits for another name. Locks are not
//!    reentrant.
//! 4. **The same id gets the same answer.** The state remembers the answer of each [`AcquireId`] until the
//!    client acknowledges it or the session ends.
//! 5. **A late request cannot take a lock.** If a release arrives before its acquire, the id is closed, and
//!    the acquire gets no lock when it arrives.
//! 6. **Fencing tokens only grow.** One counter creates the tokens of all locks. It can be raised, but never
//!    reset.
//! 7. **A free lock uses no memory**, and [everything has a limit](limits).
//!
//! # What the client has to do
//!
//! The state does not remember sessions that have ended, and it cannot inform a client whose session has
//! expired. So each client must watch the deadline of its session with its own clock, and use a new session
//! id afterwards. If it is paused and misses the deadline, the fencing token protects the data.

pub mod command;
pub mod event;
pub mod id;
pub mod limits;
pub mod name;
pub mod reply;
pub mod state;
pub mod time;
pub mod view;

pub use command::Command;
pub use event::{EndReason, Event};
pub use id::{AcquireId, Delivery, FencingToken, SessionId};
pub use limits::Limits;
pub use name::{Label, LockName, LockNames, NameError, Text};
pub use reply::{AcquireAnswer, Refusal, Reply};
pub use state::{Applied, LockState, RestoreError, Snapshot};
pub use time::{ClusterTime, Ms, OutOfRange, TtlMs, WaitMs};
pub use view::{Counts, HolderView, LockView, WaiterView};
