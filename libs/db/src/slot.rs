//! [`Slot`]: a permit for one of a pool's connections.
//!
//! A session on a server can outlive its socket. PostgreSQL does not read the socket while a statement runs
//! or waits for a lock; it only checks it from time to time (`postgres/settings.rs`). So the slot of a closed
//! connection stays taken a little longer. Otherwise the old session and the new one would exist together.

use std::time::Duration;

use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, time::sleep};

/// How often PostgreSQL checks the client's socket while a statement runs.
pub(crate) const SOCKET_CHECK_EVERY: Duration = Duration::from_millis(100);
const SESSION_ENDS_WITHIN: Duration = SOCKET_CHECK_EVERY.saturating_mul(3);

/// A pool permit. On PostgreSQL, dropping it releases the permit only once the server has had time to end the
/// session.
#[derive(Debug)]
pub(crate) struct Slot {
    permit: Option<OwnedSemaphorePermit>,
    is_on_server: bool,
}

impl Slot {
    pub(crate) fn new(permit: OwnedSemaphorePermit, is_on_server: bool) -> Self {
        Self { permit: Some(permit), is_on_server }
    }

    /// Frees the slot at once, because its connection is back in the pool, or could not be opened.
    pub(crate) fn free(mut self) {
        self.permit = None;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if self.is_on_server
            && let Some(permit) = self.permit.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                sleep(SESSION_ENDS_WITHIN).await;
                drop(permit);
            });
        }
    }
}
