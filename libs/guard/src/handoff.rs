//! Local handoff: lets one instance's requests share a grant from the lock cluster, Redis, etcd or Consul.
//!
//! Requests for the same locks queue here in FIFO order, and only the first waits at the lock service. When
//! its section ends, it may hand the lock directly to the next request, with no network call or disk write.
//! Other instances wait meanwhile, so this is allowed only within the *handoff window* after the grant
//! (`--lock-pass-on-ms`).
//!
//! Requests that share a grant share its fencing token, which then cannot distinguish them. Inventory also
//! compares the row's version. Checkout and billing have only the token, so they never hand a lock off.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::GuardError;
use crate::queue::{Front, Queues};
use crate::strategy::{HeldLock, LockService, Releasing};

/// If the lock service has no queue, an instance that held a lock at least this long backs off for a tenth of
/// the hold time, up to [`BACKOFF_MAX`]. Otherwise it would reacquire the lock before another instance
/// noticed the release.
const LONG_HOLD: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(15);

/// A lock service with this instance's local queues in front of it.
#[derive(Debug, Clone)]
pub(crate) struct HandoffQueues {
    service: Arc<dyn LockService>,
    queues: Arc<Queues<HandoffState>>,
}

/// The state that a request passes to later ones in its queue.
#[derive(Debug, Default)]
struct HandoffState {
    /// The lock being handed off, and when it was granted.
    lock: Option<(Box<dyn HeldLock>, Instant)>,
    /// The lock service's latest error, and when it occurred.
    failure: Option<(GuardError, Instant)>,
}

/// One request's use of a grant.
#[derive(Debug)]
pub(crate) struct Turn {
    pub(crate) lock: Box<dyn HeldLock>,
    /// Whether the lock came from a handoff rather than a new grant.
    pub(crate) was_handed_off: bool,
    granted_at: Instant,
    service: Arc<dyn LockService>,
    front: Mutex<Option<Front<HandoffState>>>,
}

impl HandoffQueues {
    pub(crate) fn new(service: Arc<dyn LockService>) -> Self {
        Self { service, queues: Arc::default() }
    }

    /// Waits until this request holds all of `names`. Dropping the future leaves the queues.
    pub(crate) async fn take(&self, names: &[String], wait: Duration) -> Result<Turn, GuardError> {
        let arrived_at = Instant::now();
        // Lock in a fixed order, or two carts could deadlock.
        let mut names = names.to_vec();
        names.sort_unstable();
        names.dedup();
        let front = timeout(wait, self.queues.front(&names.join("\n"))).await;
        let mut front = front.map_err(|_| GuardError::WaitTimeout)?;

        // Share a failure with the requests that were already queued. Otherwise the last one would wait
        // through all their timeouts.
        if let Some((error, failed_at)) = &front.value.failure
            && *failed_at > arrived_at
        {
            return Err(error.clone());
        }
        let handed_off = front.value.lock.take().filter(|(lock, _)| !lock.is_lost());
        let was_handed_off = handed_off.is_some();
        let (lock, granted_at) = match handed_off {
            Some(handed_off) => handed_off,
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
            was_handed_off,
            granted_at,
            service: self.service.clone(),
            front: Mutex::new(Some(front)),
        })
    }
}

impl Turn {
    /// Hands the lock off if a request is waiting and the handoff window is still open. Otherwise returns a
    /// future that releases it.
    pub(crate) fn end(self, handoff_window: Duration) -> Option<Releasing> {
        let mut front = self.take_front();
        let held = self.granted_at.elapsed();
        if let Some(front) = &mut front
            && front.has_waiters()
            && held < handoff_window
        {
            front.value.lock = Some((self.lock, self.granted_at));
            return None;
        }
        let releasing = self.lock.release();
        if self.service.has_queue() {
            // The next request can join the service's queue while the release is in flight.
            return Some(releasing);
        }
        Some(Box::pin(async move {
            releasing.await;
            if held >= LONG_HOLD {
                tokio::spawn(async move {
                    sleep((held / 10).min(BACKOFF_MAX)).await;
                    drop(front);
                });
            }
        }))
    }

    /// Simulates a process pause: suspends keep-alives until the returned guard is dropped. Also leaves the
    /// local queue, so this instance's other requests wait at the lock service, as another process's would.
    pub(crate) fn pause(&self) -> Box<dyn Send> {
        drop(self.take_front());
        self.lock.pause_keep_alive()
    }

    /// Makes the tokens of later grants higher than `token`.
    pub(crate) fn raise_token_floor(&self, token: u64) {
        self.service.raise_token_floor(token);
    }

    fn take_front(&self) -> Option<Front<HandoffState>> {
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
    struct FakeService {
        /// Only the grant with this token is valid.
        newest_token: AtomicU64,
    }

    #[derive(Debug)]
    struct Grant {
        service: Arc<FakeService>,
        token: u64,
    }

    impl FakeService {
        fn grant(self: Arc<Self>) -> Grant {
            Grant { token: self.newest_token.fetch_add(1, Relaxed) + 1, service: self }
        }
    }

    impl LockService for FakeService {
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
    async fn after_the_handoff_window_the_lock_is_released_and_the_next_request_backs_off() {
        let (queues, names) = (HandoffQueues::new(Arc::new(FakeService::default())), ["a".to_owned()]);
        let mut first = queues.take(&names, LONG).await.unwrap();
        first.granted_at -= Duration::from_secs(1);
        let began = tokio::time::Instant::now();
        let (second, ()) = tokio::join!(biased; queues.take(&names, LONG), async {
            first.end(Duration::from_millis(500)).expect("it is released").await;
        });
        assert!(!second.unwrap().was_handed_off);
        assert!(began.elapsed() >= BACKOFF_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn within_the_window_a_lock_is_handed_off_unless_it_is_lost() {
        for is_lost in [false, true] {
            let service = Arc::new(FakeService::default());
            let (queues, names) = (HandoffQueues::new(service.clone()), ["a".to_owned()]);
            let first = queues.take(&names, LONG).await.unwrap();
            let (second, ()) = tokio::join!(biased; queues.take(&names, LONG), async {
                assert!(first.end(Duration::MAX).is_none(), "it is left to the second request");
                // Before that request runs, the lock expires and another instance gets it.
                if is_lost {
                    service.grant();
                }
            });
            let second = second.unwrap();
            assert!(!second.lock.is_lost(), "the second request has got a lost lock");
            assert_eq!(second.was_handed_off, !is_lost);
        }
    }
}
