//! [`Link`]: the pipe to one member, from the moment when a call first needs it.
//!
//! A new pipe costs two round trips, and more with TLS. Until then, a far member looks like a missing one.
//! So the calls wait only briefly, and then ask other members. A task continues to open the pipe, and a later
//! try uses it.

use std::sync::Arc;
use std::time::Duration;

use lock_api::Problem;
use tokio::sync::SetOnce;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::pipe::Pipe;

/// The reply of one member: its answer, or why there is none.
pub(crate) type Reply<T> = Result<Result<T, Problem>, String>;

/// Calls wait for a new pipe until it is this old, so a missing machine does not use up their time.
const WAIT_MAX: Duration = Duration::from_millis(800);
/// The same for an address that only a member has named. Behind a load balancer, it never answers.
const NAMED_WAIT_MAX: Duration = Duration::from_millis(200);
/// When the task gives up: after four round trips of the slowest network that the members support.
const OPEN_MAX: Duration = Duration::from_secs(8);
const TOO_SLOW: &str = "connection timed out";

/// A pipe that is being opened, is open, or has failed.
#[derive(Debug)]
pub(crate) struct Link {
    opened: Arc<SetOnce<Reply<Pipe>>>,
    wait_until: Instant,
    /// Why the member rejected the previous link. The rejection of a far member arrives when no call waits.
    rejection: Option<Problem>,
    task: AbortOnDropHandle<()>,
}

impl Link {
    /// Runs `opening` in the background. `previous` is the failed link that this one replaces.
    pub(crate) fn open(
        opening: impl Future<Output = Reply<Pipe>> + Send + 'static,
        previous: Option<&Self>,
    ) -> Self {
        let opened = Arc::new(SetOnce::new());
        let result = opened.clone();
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let _ = result.set(timeout(OPEN_MAX, opening).await.unwrap_or_else(|_| Err(TOO_SLOW.to_owned())));
        }));
        let rejection = match previous.and_then(|link| link.opened.get()) {
            Some(Ok(Err(problem))) => Some(problem.clone()),
            _ => None,
        };
        Self { opened, wait_until: Instant::now() + WAIT_MAX, rejection, task }
    }

    /// Lets calls wait less for this link, because its address is not a configured one.
    pub(crate) fn shorten_wait(&mut self) {
        self.wait_until = Instant::now() + NAMED_WAIT_MAX;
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
