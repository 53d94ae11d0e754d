//! Keeps all connections of an instance on the *primary*, the server that accepts writes.
//!
//! In a switchover, the old primary becomes read-only and a standby takes its place. The old one may stay up,
//! and serve stale reads. An instance detects this in two ways (decision 0030):
//!
//! * A new connection reaches a different server. [`Primary`] records that, and the older connections are not
//!   reused.
//! * With several hosts, the pool asks the server before each use whether it accepts writes. An instance that
//!   only reads would not notice a switchover otherwise.

use parking_lot::Mutex;
use timestamp::Timestamp;

/// Identifies a server by its start time. Unlike a host name, this also differs between two servers behind
/// one proxy.
pub(crate) type ServerId = Timestamp;

/// The server behind the most recently opened writable session.
#[derive(Debug, Default)]
pub(crate) struct Primary(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The server of the newest writable session. `None` before the first one.
    newest: Option<ServerId>,
    /// Whether a write was rejected since that session began. The rejection may have come from an earlier
    /// primary.
    is_in_doubt: bool,
}

impl Primary {
    /// Returns the primary, or `None` if a write was rejected since the newest session began.
    pub(crate) fn get(&self) -> Option<ServerId> {
        let state = self.0.lock();
        if state.is_in_doubt { None } else { state.newest }
    }

    /// Records that a writable session was opened on `server`.
    pub(crate) fn set(&self, server: ServerId) {
        *self.0.lock() = State { newest: Some(server), is_in_doubt: false };
    }

    /// Marks the primary as unknown until the next writable session is opened.
    pub(crate) fn forget(&self) {
        self.0.lock().is_in_doubt = true;
    }

    /// Whether another server has become the primary since [`Primary::get`] returned `earlier`. Once a known
    /// server has been replaced, this stays true even after [`Primary::forget`].
    pub(crate) fn has_replaced(&self, earlier: Option<ServerId>) -> bool {
        match earlier {
            Some(_) => self.0.lock().newest != earlier,
            None => self.get().is_some(),
        }
    }
}
