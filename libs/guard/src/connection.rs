//! Cancels a request's lock wait when its HTTP client disconnects.
//!
//! When a client disconnects, the server drops the request's future. Work in progress must still finish, so
//! it runs in a separate task that is not cancelled. But a task that is only waiting for a lock has done
//! nothing yet, and should leave the queue. [`ClientConnection`] notifies it.

use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{Entry, GuardError};

/// Whether the client of a request is still connected. A new one is open, and clones share the state.
#[derive(Debug, Clone, Default)]
pub struct ClientConnection(CancellationToken);

impl ClientConnection {
    /// Returns a connection that stays open until the returned guard is dropped.
    pub fn connected() -> (Self, DropGuard) {
        let closed = CancellationToken::new();
        (Self(closed.clone()), closed.drop_guard())
    }

    /// Awaits `work` in the request handler. Dropping the future closes the connection; once `work`
    /// completes, the connection stays open.
    pub async fn watch_during<T>(&self, work: impl Future<Output = T>) -> T {
        let close_on_drop = self.0.clone().drop_guard();
        let output = work.await;
        close_on_drop.disarm();
        output
    }

    /// Awaits `lock` in the request's task. If the connection closes first, this fails with
    /// [`GuardError::WaitTimeout`]. Any error would do, because no client is left to receive it.
    pub async fn waits_for(
        &self,
        lock: impl Future<Output = Result<Entry, GuardError>>,
    ) -> Result<Entry, GuardError> {
        self.0.run_until_cancelled(lock).await.unwrap_or(Err(GuardError::WaitTimeout))
    }
}
