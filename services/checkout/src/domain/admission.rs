//! Admission control: queues new purchases until this instance can finish them (decision 0034).
//!
//! A running purchase has rows, locks and timeouts, so thousands slow each other down. A queued one has only
//! its connection. To start, a purchase needs two permits, and gets each in FIFO order:
//!
//! 1. An *event permit* (`admission/queue.rs`), which it keeps until its call to hold the seats ends. So
//!    a slow lock delays only the buyers of its event, and a slow card does not block that queue.
//! 2. An *instance permit* (`admission/concurrency.rs`), which it keeps until its response is ready.
//!
//! If the queue is full, the request is rejected at once, which is load shedding. A queue whose clients time
//! out is shortened (`admission/abandonment.rs`). Dropping a future or a permit frees all that it holds.

mod abandonment;
mod concurrency;
mod queue;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use prometheus_client::metrics::counter::Counter;
use service_kit::metrics::Metrics;
use service_kit::overload::{OverloadClock, report_overload};
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::purchase::Purchase;
use abandonment::{Abandonment, PendingResponse};
use concurrency::{ConcurrencyLimit, InstancePermit};
pub(super) use queue::EventPermit;
use queue::{QueueName, Queues};

/// The `Retry-After` during a shutdown. Another instance may have room, so this does not count as overload.
const RETRY_AFTER_SHUTDOWN: Duration = Duration::from_secs(1);

/// The admission control of one instance. Clones share it.
#[derive(Debug, Clone)]
pub struct AdmissionControl(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    queues: Arc<Queues>,
    concurrency: Arc<ConcurrencyLimit>,
    abandonment: Arc<Abandonment>,
    /// Measures how long the overload has lasted, which determines `Retry-After`.
    overload: OverloadClock,
    rejected: Counter,
    shutdown: CancellationToken,
}

#[derive(Debug)]
pub(super) struct Admitted {
    /// Held by the purchase's task, which outlives a disconnect.
    pub(super) permits: Permits,
    /// Held by the request, which is dropped on a disconnect.
    pub(super) response: PendingResponse,
    /// The time spent in the queue.
    pub(super) waited: Duration,
}

/// The permits of a running purchase. The default is for one that skips the queue.
#[derive(Debug, Default)]
pub(super) struct Permits {
    pub(super) event: Option<EventPermit>,
    _instance: Option<InstancePermit>,
}

/// Why a purchase may not start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum NotAdmitted {
    #[error("too many buyers are waiting")]
    QueueFull,
    #[error("the wait in the admission queue timed out")]
    WaitedTooLong,
    #[error("this instance of checkout is stopping")]
    Stopping,
}

impl AdmissionControl {
    pub(crate) fn start(shutdown: CancellationToken) -> Self {
        Self(Arc::new(Shared {
            queues: Arc::default(),
            concurrency: ConcurrencyLimit::start(),
            abandonment: Arc::default(),
            overload: OverloadClock::default(),
            rejected: Counter::default(),
            shutdown,
        }))
    }

    /// Waits for the permits, at most for `timeout`.
    pub(super) async fn admit(
        &self,
        purchase: &Purchase,
        timeout: Duration,
    ) -> Result<Admitted, NotAdmitted> {
        let arrived_at = Instant::now();
        let name = QueueName::for_purchase(purchase);
        let permits = self.acquire(&name, timeout).await?;
        let waited = arrived_at.elapsed();
        let response = self.0.abandonment.watch(name, waited);
        Ok(Admitted { permits, response, waited })
    }

    async fn acquire(&self, name: &QueueName, timeout: Duration) -> Result<Permits, NotAdmitted> {
        let Shared { queues, concurrency, abandonment, shutdown, .. } = &*self.0;
        let queue = queues.get_or_create(name);
        let acquire_both = async {
            let event = queue.acquire().await;
            let instance = concurrency.acquire().await;
            Permits { event: Some(event), _instance: Some(instance) }
        };

        // 1. Take the permits if they are free. Without `unconstrained`, tokio's cooperative
        //    scheduling could return `Pending` even then.
        let mut acquire_both = std::pin::pin!(unconstrained(acquire_both));
        if let Some(permits) = acquire_both.as_mut().now_or_never() {
            return Ok(permits);
        }

        // 2. Wait in the queue, if it has room.
        let waiter = queue.add_waiter().ok_or(NotAdmitted::QueueFull)?;
        if abandonment.excludes(name, waiter.position) {
            return Err(NotAdmitted::QueueFull);
        }
        let permits = tokio::select! {
            biased;
            () = shutdown.cancelled() => return Err(NotAdmitted::Stopping),
            permits = acquire_both => permits,
            () = sleep(timeout) => return Err(NotAdmitted::WaitedTooLong),
        };

        // 3. If the queue was shortened meanwhile, shed its backlog, whose clients are about to time out.
        if abandonment.excludes(name, waiter.position) {
            return Err(NotAdmitted::QueueFull);
        }
        Ok(permits)
    }

    /// Counts a rejected request, and returns its `Retry-After`.
    pub(super) fn reject(&self, reason: NotAdmitted) -> Duration {
        self.0.rejected.inc();
        if reason == NotAdmitted::Stopping { RETRY_AFTER_SHUTDOWN } else { self.0.overload.reject() }
    }

    /// Returns how many buyers are queued now.
    pub fn waiting(&self) -> i64 {
        self.0.queues.waiting.get()
    }

    /// Returns how many requests were rejected since the start.
    pub fn refused(&self) -> u64 {
        self.0.rejected.get()
    }

    pub(crate) fn register(&self, metrics: &Metrics) {
        let Shared { queues, rejected, .. } = &*self.0;
        metrics.register(|registry| {
            registry.register("buyers_waiting", "Purchases in the admission queue", queues.waiting.clone());
            registry.register(
                "buyers_refused",
                "Purchases that were rejected as overloaded",
                rejected.clone(),
            );
        });
    }

    /// Logs the rejections until the shutdown.
    pub(crate) async fn log_rejections(self, instance: String) {
        let Shared { queues, rejected, shutdown, .. } = &*self.0;
        report_overload(&instance, rejected, Some(&queues.waiting), shutdown).await;
    }
}
