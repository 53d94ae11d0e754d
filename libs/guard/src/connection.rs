//! [`ClientConnection`]: ends a request's wait for a lock when its HTTP client disconnects.
//!
//! When a client disconnects, the server drops the future of its request. Work that has begun must
//! still finish, so it runs in its own task, which does not notice that. But a task that only waits
//! for a lock has begun nothing, and should leave the queue. This type notifies it.

use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{Entry, GuardError};

/// Whether the client of a request is still connected. A new one is open, and clones share the state.
#[derive(Debug, Clone, Default)]
pub struct ClientConnection(CancellationToken);

impl ClientConnection {
    /// Returns a connection that is open until the second value is dropped.
    pub fn connected() -> (Self, DropGuard) {
        let closed = CancellationToken::new();
        (Self(closed.clone()), closed.drop_guard())
    }

    /// For the request: awaits `answer`. If the server drops the request meanwhile, the connection
    /// counts as closed. Once there is an answer, it counts as open forever.
    pub async fn watch_during<T>(&self, answer: impl Future<Output = T>) -> T {
        let close_on_drop = self.0.clone().drop_guard();
        let answer = answer.await;
        close_on_drop.disarm();
        answer
    }

    /// For the task: waits for a lock, and fails when the connection closes. No client reads that error.
    pub async fn waits_for(
        &self,
        lock: impl Future<Output = Result<Entry, GuardError>>,
    ) -> Result<Entry, GuardError> {
        self.0.run_until_cancelled(lock).await.unwrap_or(Err(GuardError::WaitTimeout))
    }
}
