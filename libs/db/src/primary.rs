//! Keeps all connections of an instance on the *primary*, the server that accepts writes.
//!
//! In a switchover, the old primary becomes read-only and a standby takes its place. The old one may stay up,
//! and answer reads with data that is out of date. An instance learns of that in two ways (decision 0030):
//!
//! * A new connection arrives at another server. [`Primary`] notes that, and the older connections are not
//!   lent again.
//! * With several hosts, the pool asks the server before each use whether it accepts writes. An instance that
//!   only reads would not notice a switchover otherwise.

use chrono::{DateTime, Utc};
use parking_lot::Mutex;

/// When a server was started. Unlike a host name, this also differs between two servers behind one proxy.
pub(crate) type ServerId = DateTime<Utc>;

/// The server that has accepted the newest session for writes.
#[derive(Debug, Default)]
pub(crate) struct Primary(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    newest: Option<ServerId>,
    /// Whether a write was refused since. That refusal may have come from an earlier primary.
    is_in_doubt: bool,
}

impl Primary {
    /// Returns `None` if a write was refused since the newest session began.
    pub(crate) fn get(&self) -> Option<ServerId> {
        let known = self.0.lock();
        if known.is_in_doubt { None } else { known.newest }
    }

    pub(crate) fn set(&self, server: ServerId) {
        *self.0.lock() = Known { newest: Some(server), is_in_doubt: false };
    }

    pub(crate) fn forget(&self) {
        self.0.lock().is_in_doubt = true;
    }

    /// Whether another server has become the primary since [`Primary::get`] returned `earlier`. A refused
    /// write does not undo that.
    pub(crate) fn has_replaced(&self, earlier: Option<ServerId>) -> bool {
        match earlier {
            Some(_) => self.0.lock().newest != earlier,
            None => self.get().is_some(),
        }
    }
}
