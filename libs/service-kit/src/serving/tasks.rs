//! Tasks that must finish even if the client disconnects, and periodic background jobs.
//!
//! hyper drops the future of a request when its client disconnects. A critical section must not be cancelled
//! like that: it would release its lock while its commit may still be on the way to the database, and the
//! next holder would read stale data. So such work runs in its own task, and the process waits for these
//! tasks before it closes its database.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

/// The tasks of one service instance. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Tasks(TaskTracker);

impl Tasks {
    /// Spawns a task that a client's disconnect cannot cancel.
    pub fn spawn<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.0.spawn(work.in_current_span())
    }

    /// Runs `work` to completion, even if the caller is cancelled.
    pub fn finish<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = T> {
        // Boxed here, because an `async fn` would make each caller's future large enough to hold `work`.
        let work = Box::pin(work);
        async {
            match self.spawn(work).await {
                Ok(output) => output,
                // These tasks are never aborted, so an error is a panic. Propagate it to the caller.
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            }
        }
    }

    /// How many tasks are running.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Waits for all tasks, at most for `timeout`.
    pub async fn drain(&self, timeout: Duration) {
        self.0.close();
        if tokio::time::timeout(timeout, self.0.wait()).await.is_err() {
            tracing::info!(tasks = self.0.len(), "stopping with unfinished work; a worker will continue it");
        }
    }
}

/// Runs `job` once per `period` until `shutdown` is cancelled. An error is logged, and the job runs again.
pub async fn repeat<R, T, E>(period: Duration, shutdown: CancellationToken, mut job: impl FnMut() -> R)
where
    R: Future<Output = Result<T, E>>,
    E: std::fmt::Display,
{
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    // The function that has defined the job, such as `checkout::renew_leases`.
    let name = std::any::type_name_of_val(&job).trim_end_matches("::{{closure}}");
    let job_loop = async {
        loop {
            ticks.tick().await;
            if let Err(error) = job().await {
                tracing::warn!(%error, job = name, "a background job failed, and will be retried");
            }
        }
    };
    shutdown.run_until_cancelled(job_loop).await;
}
