//! [`Turns`]: how the requests of one instance share a lock service. The same for the lock cluster, Redis,
//! etcd and Consul.
//!
//! Requests that want the same locks queue here, in the order of their arrival, and only the first one waits
//! at the lock service. When its section ends, it may *pass the lock on* to the next request, which costs no
//! message and no disk write. Other instances wait meanwhile, so a grant is passed on only while it is young
//! (`--lock-pass-on-ms`).
//!
//! Requests that share a grant share its fencing token, which then cannot distinguish them. Inventory also
//! compares the version of the row. Checkout and billing have only the token, and never pass a lock on.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::GuardError;
use crate::queue::{Front, Queues};
use crate::strategy::{HeldLock, LockService, Releasing};

/// Without a queue at the lock service, an instance that has held a lock for so long pauses for a tenth of
/// that time. Otherwise it would get the lock again before another instance notices the release.
const LONG_HOLD: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(15);

/// A lock service, and the queues of this instance in front of it.
#[derive(Debug, Clone)]
pub(crate) struct Turns {
    service: Arc<dyn LockService>,
    queues: Arc<Queues<Handover>>,
}

/// What a request leaves to those behind it.
#[derive(Debug, Default)]
struct Handover {
    /// A lock, and when it was granted.
    lock: Option<(Box<dyn HeldLock>, Instant)>,
    /// Why the lock service has failed, and when.
    failure: Option<(GuardError, Instant)>,
}

/// The use of a lock by one request.
#[derive(Debug)]
pub(crate) struct Turn {
    pub(crate) lock: Box<dyn HeldLock>,
    /// Whether the lock came from the request before, without a new grant.
    pub(crate) was_passed_on: bool,
    granted_at: Instant,
    service: Arc<dyn LockService>,
    front: Mutex<Option<Front<Handover>>>,
}

impl Turns {
    pub(crate) fn new(service: Arc<dyn LockService>) -> Self {
        Self { service, queues: Arc::default() }
    }

    /// Waits until this request holds all of `names`. Dropped, it leaves the queues.
    pub(crate) async fn take(&self, names: &[String], wait: Duration) -> Result<Turn, GuardError> {
        let arrived_at = Instant::now();
        // Always in the same order: otherwise two carts could wait for each other.
        let mut names = names.to_vec();
        names.sort_unstable();
        names.dedup();
        let front = timeout(wait, self.queues.front(&names.join("\n"))).await;
        let mut front = front.map_err(|_| GuardError::WaitTimeout)?;

        // If each waiter found out by itself that the service is down, the last one would wait for all their
        // timeouts.
        if let Some((error, failed_at)) = &front.value.failure
            && *failed_at > arrived_at
        {
            return Err(error.clone());
        }
        let passed_on = front.value.lock.take().filter(|(lock, _)| !lock.is_lost());
        let was_passed_on = passed_on.is_some();
        let (lock, granted_at) = match passed_on {
            Some(passed_on) => passed_on,
            None => {
                match self.service.clone().acquire(&names, wait.saturating_sub(arrived_at.elapsed())).await {
                    Ok(lock) => (lock, Instant::now()),
                    Err(GuardError::WaitTimeout) => return Err(GuardError::WaitTimeout),
                    Err(error) => {
                        front.value.failure = Some((error.clone(), Instant::now()));
                        return Err(error);
                    }
                }
            }
        };
        Ok(Turn {
            lock,
            was_passed_on,
            granted_at,
            service: self.service.clone(),
            front: Mutex::new(Some(front)),
        })
    }
}

impl Turn {
    /// Passes the lock on if a request waits and the grant is younger than `pass_on`. If not, returns what
    /// releases it.
    pub(crate) fn end(self, pass_on: Duration) -> Option<Releasing> {
        let mut front = self.take_front();
        let held = self.granted_at.elapsed();
        if let Some(front) = &mut front
            && front.is_awaited()
            && held < pass_on
        {
            front.value.lock = Some((self.lock, self.granted_at));
            return None;
        }
        let releasing = self.lock.release();
        if self.service.has_queue() {
            // The next request can join the service's queue while the release is on its way.
            return Some(releasing);
        }
        Some(Box::pin(async move {
            releasing.await;
            if held >= LONG_HOLD {
                tokio::spawn(async move {
                    sleep((held / 10).min(PAUSE_MAX)).await;
                    drop(front);
                });
            }
        }))
    }

    /// Stops the keep-alive until the result is dropped. The request stands for a paused process, so the
    /// other requests of this instance wait at the lock service, as those of another process would.
    pub(crate) fn pause(&self) -> Box<dyn Send> {
        drop(self.take_front());
        self.lock.pause_keep_alive()
    }

    /// Makes the tokens of later grants higher than `token`.
    pub(crate) fn raise_token_floor(&self, token: u64) {
        self.service.raise_token_floor(token);
    }

    fn take_front(&self) -> Option<Front<Handover>> {
        self.front.lock().take()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use super::*;
    use crate::strategy::Acquiring;

    const LONG: Duration = Duration::from_secs(60);

    /// A lock service without a queue that grants each lock at once.
    #[derive(Debug, Default)]
    struct Free {
        /// Only the grant with this token is valid.
        newest_token: AtomicU64,
    }

    #[derive(Debug)]
    struct Grant {
        service: Arc<Free>,
        token: u64,
    }

    impl Free {
        fn grant(self: Arc<Self>) -> Grant {
            Grant { token: self.newest_token.fetch_add(1, Relaxed) + 1, service: self }
        }
    }

    impl LockService for Free {
        fn acquire(self: Arc<Self>, _: &[String], _: Duration) -> Acquiring<'_> {
            Box::pin(async { Ok(Box::new(self.grant()) as Box<dyn HeldLock>) })
        }

        fn has_queue(&self) -> bool {
            false
        }
    }

    impl HeldLock for Grant {
        fn fencing_token(&self) -> Option<u64> {
            Some(self.token)
        }

        fn is_lost(&self) -> bool {
            self.service.newest_token.load(Relaxed) != self.token
        }

        fn pause_keep_alive(&self) -> Box<dyn Send> {
            Box::new(())
        }

        fn release(self: Box<Self>) -> Releasing {
            Box::pin(async {})
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_grant_is_not_passed_on_and_the_next_request_leaves_time_for_other_instances() {
        let (turns, names) = (Turns::new(Arc::new(Free::default())), ["a".to_owned()]);
        let mut first = turns.take(&names, LONG).await.unwrap();
        first.granted_at -= Duration::from_secs(1);
        let began = tokio::time::Instant::now();
        let (second, ()) = tokio::join!(biased; turns.take(&names, LONG), async {
            first.end(Duration::from_millis(500)).expect("it is released").await;
        });
        assert!(!second.unwrap().was_passed_on);
        assert!(began.elapsed() >= PAUSE_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn a_young_grant_is_passed_on_unless_it_is_lost() {
        for is_lost in [false, true] {
            let service = Arc::new(Free::default());
            let (turns, names) = (Turns::new(service.clone()), ["a".to_owned()]);
            let first = turns.take(&names, LONG).await.unwrap();
            let (second, ()) = tokio::join!(biased; turns.take(&names, LONG), async {
                assert!(first.end(Duration::MAX).is_none(), "it is left to the second request");
                // Before that request runs, the lock expires and another instance gets it.
                if is_lost {
                    service.grant();
                }
            });
            let second = second.unwrap();
            assert!(!second.lock.is_lost(), "the second request has got a lost lock");
            assert_eq!(second.was_passed_on, !is_lost);
        }
    }
}
