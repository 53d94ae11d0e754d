//! [`LazyPipe`]: a multiplexed connection (*pipe*) to one member, opened in the background on first use.
//!
//! Opening a pipe takes two round trips, or more with TLS. Meanwhile, a distant member looks the same as an
//! unreachable one. So calls wait only briefly before trying other members, while a task keeps opening the
//! pipe for later requests.

use std::sync::Arc;
use std::time::Duration;

use lock_api::Problem;
use tokio::sync::SetOnce;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::pipe::Pipe;

/// One member's response, which may be a [`Problem`]. The outer error is a transport failure.
pub(crate) type Reply<T> = Result<Result<T, Problem>, String>;

/// Calls wait for a new pipe only until it is this old, so an unreachable member cannot use up their
/// deadlines.
const WAIT_MAX: Duration = Duration::from_millis(800);
/// The same limit for an unconfigured address that a follower named as the leader (a *hint*). Behind a load
/// balancer, such an address may be unreachable.
const HINTED_WAIT_MAX: Duration = Duration::from_millis(200);
/// The timeout for opening a pipe: four round trips on the slowest supported network.
const OPEN_TIMEOUT: Duration = Duration::from_secs(8);
const TIMEOUT_MESSAGE: &str = "connection timed out";

/// A pipe that is being opened, is open, or has failed.
#[derive(Debug)]
pub(crate) struct LazyPipe {
    /// Set by `task` when the pipe has opened or failed to open.
    outcome: Arc<SetOnce<Reply<Pipe>>>,
    /// When calls stop waiting for the pipe to open.
    wait_until: Instant,
    /// Why the member rejected the previous pipe. Kept because a distant member's rejection arrives after its
    /// callers have stopped waiting.
    previous_rejection: Option<Problem>,
    task: AbortOnDropHandle<()>,
}

impl LazyPipe {
    /// Runs `opening` in the background. `previous` is the failed pipe that this one replaces.
    pub(crate) fn open(
        opening: impl Future<Output = Reply<Pipe>> + Send + 'static,
        previous: Option<&Self>,
    ) -> Self {
        let outcome = Arc::new(SetOnce::new());
        let task_outcome = outcome.clone();
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let reply = match timeout(OPEN_TIMEOUT, opening).await {
                Ok(reply) => reply,
                Err(_elapsed) => Err(TIMEOUT_MESSAGE.to_owned()),
            };
            let _ = task_outcome.set(reply);
        }));

        let previous_rejection = match previous.and_then(|lazy_pipe| lazy_pipe.outcome.get()) {
            Some(Ok(Err(problem))) => Some(problem.clone()),
            _ => None,
        };
        Self { outcome, wait_until: Instant::now() + WAIT_MAX, previous_rejection, task }
    }

    /// Shortens the callers' wait. For an address that came from a leader hint and is not configured.
    pub(crate) fn shorten_wait(&mut self) {
        self.wait_until = Instant::now() + HINTED_WAIT_MAX;
    }

    pub(crate) fn is_opening(&self) -> bool {
        !self.outcome.initialized()
    }

    /// Whether the pipe could not be opened, or has closed since.
    pub(crate) fn has_failed(&self) -> bool {
        match self.outcome.get() {
            Some(Ok(Ok(pipe))) => !pipe.is_open(),
            Some(Ok(Err(_)) | Err(_)) => true,
            // The task ends without a result if its runtime stops. Check `outcome` again, because the
            // task may have just set it and finished.
            None => self.task.is_finished() && !self.outcome.initialized(),
        }
    }

    /// Returns the pipe, or why there is none yet.
    pub(crate) async fn pipe(&self) -> Reply<&Pipe> {
        if self.is_opening() {
            let _ = timeout_at(self.wait_until, self.outcome.wait()).await;
        }

        match self.outcome.get() {
            Some(Ok(Ok(pipe))) => Ok(Ok(pipe)),
            Some(Ok(Err(rejection))) => Ok(Err(rejection.clone())),
            Some(Err(transport_error)) => Err(transport_error.clone()),
            // The pipe is still being opened.
            None => match &self.previous_rejection {
                Some(rejection) => Ok(Err(rejection.clone())),
                None => Err(TIMEOUT_MESSAGE.to_owned()),
            },
        }
    }
}
