//! [`Client`]: lets a request that runs in its own task leave a lock's queue when its client disconnects.
//!
//! Work that has begun runs to its end, so its task does not end with the request's future. A wait for a lock has begun nothing.

use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{Entry, GuardError};

/// The client of a request. The default one never disconnects.
#[derive(Debug, Clone, Default)]
pub struct Client(CancellationToken);

impl Client {
    /// Returns a client that is connected until the second value is dropped. Keep that in the future of the request.
    pub fn connected() -> (Self, DropGuard) {
        let disconnected = CancellationToken::new();
        (Self(disconnected.clone()), disconnected.drop_guard())
    }

    /// Waits for a lock while the client is connected. No client reads the error that ends the wait otherwise.
    pub async fn waits_for(
        &self,
        lock: impl Future<Output = Result<Entry, GuardError>>,
    ) -> Result<Entry, GuardError> {
        self.0.run_until_cancelled(lock).await.unwrap_or(Err(GuardError::WaitTimeout))
    }
}
