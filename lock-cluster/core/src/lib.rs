//! The lock service's deterministic state machine: no clock, randomness or I/O.
//!
//! [`LockState::apply`] takes one [`Command`] and the time at which it happens. It changes the state and
//! returns a [`Reply`] for the client and the [`Event`]s that the command caused. The same commands in the
//! same order always produce the same state. So Raft can replicate the locks by having every member apply the
//! same log.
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
//! assert!(matches!(first, Reply::Acquire(AcquireStatus::Granted { .. })));
//!
//! // The reply was lost, so the client sends the request again with the same id. It gets the same reply.
//! assert_eq!(state.apply(ClusterTime::from_ms(900), acquire).reply, first);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The rules
//!
//! 1. **A session is a lease** that owns a client's locks and waiting requests. When it ends, they are all
//!    released. Only a keep-alive, or reopening the session, renews it.
//! 2. **Time comes from the log.** The leader timestamps each command. Only [`Command::Expire`] ends sessions
//!    and waits whose deadline has passed. A keep-alive that comes before it in the log saves the session.
//! 3. **Waiters are served in FIFO order.** A request queues for each of its locks, and gets all of them
//!    atomically once it is first in every queue. Such requests cannot deadlock each other, but clients that
//!    hold one lock while they wait for another can, until a wait times out. A lock can be free and still
//!    have waiters, if the first of them also needs another lock. Locks are not reentrant.
//! 4. **Acquires are idempotent.** The state keeps the outcome of each [`AcquireId`] until the client
//!    acknowledges it or the session ends. A retry returns the acquire's current state (waiting, granted or
//!    ended), and never causes a second grant.
//! 5. **A release can overtake its acquire.** If the release succeeds, it leaves a tombstone for that id, so
//!    the late acquire gets no lock.
//! 6. **Fencing tokens increase monotonically.** One counter issues the tokens for all locks. It can be
//!    raised, but never reset.
//! 7. **The state is [bounded](limits).** A lock without a holder or waiters uses no memory.
//!
//! # The client's responsibility
//!
//! The state forgets ended sessions, and cannot notify their clients. So each client must track its session's
//! deadline on its own clock, and use a new session id afterwards. A paused client can miss that deadline.
//! Its data is then protected only if the storage checks the fencing token.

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
pub use reply::{AcquireStatus, Rejection, Reply};
pub use state::{Applied, LockState, RestoreError, Snapshot};
pub use time::{ClusterTime, Ms, OutOfRange, TtlMs, WaitMs};
pub use view::{Counts, HolderView, LockView, WaiterView};
