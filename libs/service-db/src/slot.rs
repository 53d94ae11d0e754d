//! [`Slot`]: a permit for one of a pool's connections.
//!
//! A session on a server can outlive its socket. PostgreSQL does not read the socket while a statement runs
//! or waits for a lock; it only checks it from time to time (`postgres/settings.rs`). So the slot of a closed
//! connection stays taken a little longer. Otherwise the old session and the new one would exist together.

use std::time::Duration;

use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, time::sleep};

/// How often PostgreSQL checks the client's socket while a statement runs.
pub(crate) const SOCKET_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long a closed connection's slot stays taken, so that the server can notice and end the session.
const RELEASE_DELAY: Duration = SOCKET_CHECK_INTERVAL.saturating_mul(3);

/// A pool permit. On PostgreSQL, dropping it releases the permit only once the server has had time to end the
/// session.
#[derive(Debug)]
pub(crate) struct Slot {
    /// `None` once released.
    permit: Option<OwnedSemaphorePermit>,
    /// True for PostgreSQL, false for SQLite.
    has_server_session: bool,
}

impl Slot {
    pub(crate) fn new(permit: OwnedSemaphorePermit, has_server_session: bool) -> Self {
        Self { permit: Some(permit), has_server_session }
    }

    /// Releases the slot at once, because its connection is back in the pool, or could not be opened.
    pub(crate) fn release(mut self) {
        self.permit = None;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if self.has_server_session
            && let Some(permit) = self.permit.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                sleep(RELEASE_DELAY).await;
                drop(permit);
            });
        }
    }
}
