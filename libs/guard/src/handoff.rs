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
    /// The grant being handed off, and when the lock service made it.
    grant: Option<(Box<dyn HeldLock>, Instant)>,
    /// The lock service's latest error, and when it occurred.
    failure: Option<(GuardError, Instant)>,
}

/// A lock from a lock service, as one request holds it. Later requests may reuse its grant.
#[derive(Debug)]
pub(crate) struct ServiceLock {
    pub(crate) grant: Box<dyn HeldLock>,
    /// Whether the lock came from a handoff rather than a new grant.
    pub(crate) was_handed_off: bool,
    granted_at: Instant,
    service: Arc<dyn LockService>,
    /// Keeps this instance's other requests waiting in the local queue. `None` after a simulated pause.
    front: Mutex<Option<Front<HandoffState>>>,
}

impl HandoffQueues {
    pub(crate) fn new(service: Arc<dyn LockService>) -> Self {
        Self { service, queues: Arc::default() }
    }

    /// Waits until this request holds all of `names`. Dropping the future leaves the queues.
    pub(crate) async fn acquire(&self, names: &[String], wait: Duration) -> Result<ServiceLock, GuardError> {
        let arrived_at = Instant::now();
        // Lock in a fixed order, or two requests for several locks could deadlock.
        let mut names = names.to_vec();
        names.sort_unstable();
        names.dedup();

        // Each set of names has its own queue.
        let front = timeout(wait, self.queues.wait_for_front(&names.join("\n"))).await;
        let mut front = front.map_err(|_| GuardError::WaitTimeout)?;

        // Fail fast if the lock service failed while this request was queued. Otherwise the requests would
        // time out one after another.
        if let Some(error) = front.value.failure_since(arrived_at) {
            return Err(error.clone());
        }

        // Reuse the previous request's grant if it is still valid. Otherwise ask the lock service.
        let handed_off = front.value.grant.take().filter(|(grant, _)| !grant.is_lost());
        let was_handed_off = handed_off.is_some();
        let (grant, granted_at) = match handed_off {
            Some(handed_off) => handed_off,
            None => {
                let remaining_wait = wait.saturating_sub(arrived_at.elapsed());
                let result = self.service.clone().acquire(&names, remaining_wait).await;
                let grant = result.inspect_err(|error| front.value.record_failure(error))?;
                (grant, Instant::now())
            }
        };
        Ok(ServiceLock {
            grant,
            was_handed_off,
            granted_at,
            service: self.service.clone(),
            front: Mutex::new(Some(front)),
        })
    }
}

impl HandoffState {
    fn record_failure(&mut self, error: &GuardError) {
        // A wait timeout is not shared, because each request has its own deadline.
        if *error != GuardError::WaitTimeout {
            self.failure = Some((error.clone(), Instant::now()));
        }
    }

    fn failure_since(&self, since: Instant) -> Option<&GuardError> {
        let (error, failed_at) = self.failure.as_ref()?;
        (*failed_at > since).then_some(error)
    }
}

impl ServiceLock {
    /// Hands the lock off if a request is waiting and the handoff window is still open. Otherwise returns a
    /// future that releases it.
    pub(crate) fn hand_off_or_release(self, handoff_window: Duration) -> Option<Releasing> {
        let mut front = self.take_front();
        let hold_time = self.granted_at.elapsed();
        if let Some(front) = &mut front
            && front.has_waiters()
            && hold_time < handoff_window
        {
            front.value.grant = Some((self.grant, self.granted_at));
            return None;
        }

        let releasing = self.grant.release();
        if self.service.has_queue() {
            // The next request can join the service's queue while the release is in flight.
            return Some(releasing);
        }

        // The lock service has no queue. Keep the next request waiting until the release has finished, and
        // after a long hold also during the backoff.
        Some(Box::pin(async move {
            releasing.await;
            if hold_time >= LONG_HOLD {
                tokio::spawn(async move {
                    let backoff = (hold_time / 10).min(BACKOFF_MAX);
                    sleep(backoff).await;
                    drop(front);
                });
            }
        }))
    }

    /// Simulates a process pause: suspends keep-alives until the returned guard is dropped. Also leaves the
    /// local queue, so this instance's other requests wait at the lock service, as another process's would.
    pub(crate) fn pause(&self) -> Box<dyn Send> {
        drop(self.take_front());
        self.grant.pause_keep_alive()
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

    const LOCK_WAIT: Duration = Duration::from_secs(60);

    /// A lock service without a queue that grants each lock at once.
    #[derive(Debug, Default)]
    struct FakeService {
        /// Only the grant with this token is valid.
        newest_token: AtomicU64,
    }

    #[derive(Debug)]
    struct FakeGrant {
        service: Arc<FakeService>,
        token: u64,
    }

    impl FakeService {
        fn grant(self: Arc<Self>) -> FakeGrant {
            FakeGrant { token: self.newest_token.fetch_add(1, Relaxed) + 1, service: self }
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

    impl HeldLock for FakeGrant {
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
        let queues = HandoffQueues::new(Arc::new(FakeService::default()));
        let names = ["a".to_owned()];
        let mut first = queues.acquire(&names, LOCK_WAIT).await.unwrap();

        // Backdate the grant, so that the handoff window of 500 ms is over.
        first.granted_at -= Duration::from_secs(1);

        let started_at = tokio::time::Instant::now();
        let (second, ()) = tokio::join!(biased; queues.acquire(&names, LOCK_WAIT), async {
            first.hand_off_or_release(Duration::from_millis(500)).expect("the lock is released").await;
        });

        assert!(!second.unwrap().was_handed_off);
        assert!(started_at.elapsed() >= BACKOFF_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn within_the_window_a_lock_is_handed_off_unless_it_is_lost() {
        for is_lost in [false, true] {
            let service = Arc::new(FakeService::default());
            let queues = HandoffQueues::new(service.clone());
            let names = ["a".to_owned()];
            let first = queues.acquire(&names, LOCK_WAIT).await.unwrap();
            let (second, ()) = tokio::join!(biased; queues.acquire(&names, LOCK_WAIT), async {
                assert!(first.hand_off_or_release(Duration::MAX).is_none(), "the lock is handed off");
                // Before the second request runs, the lock expires and another instance gets it.
                if is_lost {
                    service.grant();
                }
            });

            let second = second.unwrap();
            assert!(!second.grant.is_lost(), "the second request was handed a lost lock");
            assert_eq!(second.was_handed_off, !is_lost);
        }
    }
}
