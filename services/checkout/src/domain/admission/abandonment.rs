//! [`Abandonment`]: shortens a queue whose clients time out before they get their response.
//!
//! Once the wait in a FIFO queue reaches the clients' timeout, the shop admits exactly the buyers who are
//! about to disconnect, and charges them for tickets that they never see. Such a purchase is *abandoned*.
//!
//! A client that disconnects while it is still queued does not count. It has bought nothing, so it is not a
//! reason to reject patient clients.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::queue::QueueName;

/// A disconnect counts as abandonment only after a longer wait than this.
pub(super) const LONG_WAIT: Duration = Duration::from_secs(1);
/// A queue is shortened when this many of its last 128 purchases were abandoned. The threshold is not reached
/// if 2 % of a full queue (20 buyers) leave together, but it is if the holders of all 32 event permits do.
pub(super) const ABANDONED_MIN: u32 = 24;
/// The most waiters in a shortened queue.
pub(super) const SHORTENED_QUEUE_MAX: usize = 32;
/// How long a queue stays shortened. Only abandoned purchases extend this time. If rejections did, it would
/// never end while patient clients keep the queue full.
pub(super) const SHORTENING_DURATION: Duration = Duration::from_secs(60);
/// The most queues that are tracked. Further ones keep their full length.
pub(super) const HISTORIES_MAX: usize = 1024;

/// The queues with recently abandoned purchases. This is not part of a queue, which is removed whenever it
/// runs empty.
#[derive(Debug, Default)]
pub(super) struct Abandonment {
    pub(super) histories: Mutex<HashMap<QueueName, History>>,
}

/// The outcomes of one queue's recent purchases.
#[derive(Debug)]
pub(super) struct History {
    /// One bit for each of the last 128 purchases, which is set if it was abandoned.
    abandoned_bits: u128,
    last_abandoned_at: Instant,
    shortened_until: Instant,
}

/// Records the outcome of an admitted request. Dropping it without [`Self::mark_sent`] means a disconnect.
#[derive(Debug)]
pub(crate) struct PendingResponse {
    abandonment: Arc<Abandonment>,
    queue: QueueName,
    waited: Duration,
    is_sent: bool,
}

impl Abandonment {
    /// Whether the queue is shortened, and this position is beyond its end.
    pub(super) fn excludes(&self, queue: &QueueName, position: usize) -> bool {
        if position < SHORTENED_QUEUE_MAX {
            return false;
        }
        let histories = self.histories.lock();
        histories.get(queue).is_some_and(|history| Instant::now() < history.shortened_until)
    }

    /// Starts to track a request that was admitted after it had `waited` in the queue.
    pub(super) fn watch(self: &Arc<Self>, queue: QueueName, waited: Duration) -> PendingResponse {
        PendingResponse { abandonment: self.clone(), queue, waited, is_sent: false }
    }

    fn record_served(&self, queue: &QueueName) {
        if let Some(history) = self.histories.lock().get_mut(queue) {
            history.abandoned_bits <<= 1;
        }
    }

    /// Counts an abandoned purchase, and shortens its queue if there are too many.
    fn record_abandoned(&self, queue: &QueueName) {
        let mut histories = self.histories.lock();
        let now = Instant::now();

        // Forget the queues that have had no abandoned purchase for a while.
        histories.retain(|_, history| now < history.last_abandoned_at + SHORTENING_DURATION);
        if histories.len() >= HISTORIES_MAX && !histories.contains_key(queue) {
            return;
        }

        let empty = History { abandoned_bits: 0, last_abandoned_at: now, shortened_until: now };
        let history = histories.entry(queue.clone()).or_insert(empty);
        history.abandoned_bits = (history.abandoned_bits << 1) | 1;
        history.last_abandoned_at = now;
        if history.abandoned_bits.count_ones() < ABANDONED_MIN {
            return;
        }

        let was_shortened = now < history.shortened_until;
        if !was_shortened {
            tracing::warn!(
                event = %queue.event_id,
                "clients are timing out, so the event's queue is shortened"
            );
        }
        history.shortened_until = now + SHORTENING_DURATION;
    }
}

impl PendingResponse {
    pub(crate) fn mark_sent(mut self) {
        self.is_sent = true;
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        if self.is_sent {
            self.abandonment.record_served(&self.queue);
        } else if self.waited > LONG_WAIT {
            self.abandonment.record_abandoned(&self.queue);
        }
    }
}
