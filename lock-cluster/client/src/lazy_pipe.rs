//! [`LazyPipe`]: a connection to one member, opened in the background when a call first needs it.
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

/// One member's response, or a transport error.
pub(crate) type Reply<T> = Result<Result<T, Problem>, String>;

/// Calls wait for a new pipe only until it is this old, so an unreachable member cannot use up their
/// deadlines.
const WAIT_MAX: Duration = Duration::from_millis(800);
/// The same limit for an address known only from a leader hint. Behind a load balancer, such an address is
/// unreachable.
const HINTED_WAIT_MAX: Duration = Duration::from_millis(200);
/// The timeout for opening a pipe: four round trips on the slowest supported network.
const OPEN_TIMEOUT: Duration = Duration::from_secs(8);
const TOO_SLOW: &str = "connection timed out";

/// A pipe that is being opened, is open, or has failed.
#[derive(Debug)]
pub(crate) struct LazyPipe {
    opened: Arc<SetOnce<Reply<Pipe>>>,
    wait_until: Instant,
    /// Why the member rejected the previous pipe. Kept because a distant member's rejection arrives after its
    /// callers have stopped waiting.
    rejection: Option<Problem>,
    task: AbortOnDropHandle<()>,
}

impl LazyPipe {
    /// Runs `opening` in the background. `previous` is the failed pipe that this one replaces.
    pub(crate) fn open(
        opening: impl Future<Output = Reply<Pipe>> + Send + 'static,
        previous: Option<&Self>,
    ) -> Self {
        let opened = Arc::new(SetOnce::new());
        let result = opened.clone();
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let _ =
                result.set(timeout(OPEN_TIMEOUT, opening).await.unwrap_or_else(|_| Err(TOO_SLOW.to_owned())));
        }));
        let rejection = match previous.and_then(|lazy_pipe| lazy_pipe.opened.get()) {
            Some(Ok(Err(problem))) => Some(problem.clone()),
            _ => None,
        };
        Self { opened, wait_until: Instant::now() + WAIT_MAX, rejection, task }
    }

    /// Shortens the callers' wait. For an address that came from a leader hint and is not configured.
    pub(crate) fn shorten_wait(&mut self) {
        self.wait_until = Instant::now() + HINTED_WAIT_MAX;
    }

    pub(crate) fn is_opening(&self) -> bool {
        !self.opened.initialized()
    }

    pub(crate) fn has_failed(&self) -> bool {
        match self.opened.get() {
            Some(Ok(Ok(pipe))) => !pipe.is_open(),
            Some(_) => true,
            // The task ends without a result if its runtime stops.
            None => self.task.is_finished() && !self.opened.initialized(),
        }
    }

    /// Returns the pipe, or why there is none yet.
    pub(crate) async fn pipe(&self) -> Reply<&Pipe> {
        if !self.opened.initialized() {
            let _ = timeout_at(self.wait_until, self.opened.wait()).await;
        }
        match (self.opened.get(), &self.rejection) {
            (Some(Ok(Ok(pipe))), _) => Ok(Ok(pipe)),
            (Some(Ok(Err(problem))), _) | (None, Some(problem)) => Ok(Err(problem.clone())),
            (Some(Err(error)), _) => Err(error.clone()),
            (None, None) => Err(TOO_SLOW.to_owned()),
        }
    }
}
