//! Keeps all connections of an instance on the *primary*, the server that accepts writes.
//!
//! In a switchover, the old primary becomes read-only and a standby takes its place. The old one may stay up, and answer reads
//! with data that is out of date. An instance learns of that in two ways (decision 0030):
//!
//! * A new connection arrives at another server. [`Primary`] notes that, and the older connections are not lent again.
//! * With several hosts, the pool asks the server before each use whether it accepts writes. An instance that only reads would
//!   not notice a switchover otherwise.

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};

/// When a server was started. Unlike a host name, this also differs between two servers behind one proxy.
pub(crate) type ServerId = DateTime<Utc>;

/// The server that has accepted the newest session for writes. `None` if it has refused a write since.
#[derive(Debug, Default)]
pub(crate) struct Primary(Mutex<Option<ServerId>>);

impl Primary {
    pub(crate) fn get(&self) -> Option<ServerId> {
        *self.server()
    }

    pub(crate) fn set(&self, server: ServerId) {
        *self.server() = Some(server);
    }

    pub(crate) fn forget(&self) {
        *self.server() = None;
    }

    fn server(&self) -> MutexGuard<'_, Option<ServerId>> {
        self.0.lock()
    }
}
