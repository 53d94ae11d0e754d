//! [`Entrance`]: lets new purchases wait until this instance can finish them (decision 0034).
//!
//! A purchase that has begun has rows, locks and timeouts, so thousands slow each other down. One that
//! waits here has only its connection. To begin, it needs two things, and gets each in the order of arrival:
//!
//! 1. A *turn* of its event, which it keeps until inventory has answered its hold. So an event with a slow
//!    lock delays only its own buyers, and a slow card delays no other buyer.
//! 2. A *place* of this instance, which it keeps until its answer (`entrance/place.rs`).
//!
//! If too many wait already, a newcomer is refused. Dropping a future or a value frees all that it has.

mod place;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
use service_kit::Metrics;
use ticketing_types::{ChargeStrategy, EventId, Strategy};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::purchase::Purchase;
use place::{PLACES, Place};

/// The turns of each event. With fewer, the buyers of a burst would hardly race.
const TURNS: usize = 32;
/// Buyers who may wait for one event while a rush lasts.
const QUEUE_MAX: usize = 512;
/// So many more are accepted once, so that a burst of 1,000 is served however slowly it arrives. The next
/// burst is accepted when the queue has been half empty.
const BURST_EXTRA: usize = 512;
/// Buyers who may wait for all events together.
const WAITING_MAX: i64 = 1280;
/// So much of that is kept for short queues, or two stuck events would keep out the buyers of all others.
const KEPT_FOR_SHORT: i64 = 256;
const SHORT_QUEUE: usize = 64;

const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// An overload has ended when no buyer was refused for so long.
const CALM_AFTER: Duration = Duration::from_secs(5);

/// The queues of one instance. Clones share them.
#[derive(Debug, Clone)]
pub struct Entrance(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    queues: Mutex<HashMap<QueueName, Queue>>,
    places: Arc<Semaphore>,
    overload: Mutex<Option<Overload>>,
    waiting: Gauge,
    refused: Counter,
    shutdown: CancellationToken,
}

/// Each strategy has its own queue for an event. So `atomic` still sells while the lock cluster is down.
type QueueName = (EventId, Strategy, ChargeStrategy);

#[derive(Debug)]
struct Queue {
    turns: Arc<Semaphore>,
    /// Purchases that wait or have a turn. The last one removes the queue.
    members: usize,
    waiting: usize,
    /// What is left of [`BURST_EXTRA`].
    extra: usize,
}

#[derive(Debug, Clone, Copy)]
struct Overload {
    first_refusal: Instant,
    last_refusal: Instant,
}

/// The permission to begin a purchase. The default is for one that skips the queue.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    pub(super) turn: Option<Turn>,
    _place: Option<Place>,
}

#[derive(Debug)]
pub(crate) struct Turn {
    _permit: OwnedSemaphorePermit,
    _member: Member,
}

/// Why a purchase may not begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotAdmitted {
    #[error("too many buyers are waiting")]
    QueueFull,
    #[error("earlier buyers were being served for the whole wait")]
    WaitedTooLong,
    #[error("this instance of checkout is stopping")]
    Stopping,
}

impl Entrance {
    pub(crate) fn new(shutdown: CancellationToken) -> Self {
        Self(Arc::new(Shared {
            queues: Mutex::default(),
            places: Arc::new(Semaphore::new(PLACES)),
            overload: Mutex::default(),
            waiting: Gauge::default(),
            refused: Counter::default(),
            shutdown,
        }))
    }

    /// Waits for a turn and then for a place, at most for `wait`.
    pub(crate) async fn enter(&self, purchase: &Purchase, wait: Duration) -> Result<Admission, NotAdmitted> {
        let (member, turns) = Member::join(self, purchase);
        let permits = async {
            let turn = turns.acquire_owned().await.expect("it is never closed");
            let place = Place::take(self.places()).await;
            (turn, place)
        };
        // Without `unconstrained`, tokio may let a busy task wait although the permits are free.
        let mut permits = std::pin::pin!(unconstrained(permits));
        let (turn, place) = match permits.as_mut().now_or_never() {
            Some(free) => free,
            None => {
                let _waiting = Waiting::begin(&member)?;
                tokio::select! {
                    biased;
                    () = self.0.shutdown.cancelled() => return Err(NotAdmitted::Stopping),
                    permits = permits => permits,
                    () = sleep(wait) => return Err(NotAdmitted::WaitedTooLong),
                }
            }
        };
        Ok(Admission { turn: Some(Turn { _permit: turn, _member: member }), _place: Some(place) })
    }

    /// Counts a buyer who is sent away, and returns when she should retry.
    ///
    /// She waits as long as the overload has lasted. If all came back after a second, their number would grow
    /// until the shop did nothing but refuse them.
    pub(crate) fn refuse(&self, why: NotAdmitted) -> Duration {
        self.0.refused.inc();
        if why == NotAdmitted::Stopping {
            return RETRY_AFTER_MIN;
        }
        let mut overload = self.0.overload.lock();
        let now = Instant::now();
        let lasting = overload.filter(|overload| now - overload.last_refusal < CALM_AFTER);
        let first_refusal = lasting.map_or(now, |overload| overload.first_refusal);
        *overload = Some(Overload { first_refusal, last_refusal: now });
        (now - first_refusal).clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX)
    }

    pub(crate) fn places(&self) -> Arc<Semaphore> {
        self.0.places.clone()
    }

    /// Returns how many buyers wait now.
    pub fn waiting(&self) -> i64 {
        self.0.waiting.get()
    }

    /// Returns how many requests were refused since the start.
    pub fn refused(&self) -> u64 {
        self.0.refused.get()
    }

    pub(crate) fn register(&self, metrics: &Metrics) {
        let Shared { waiting, refused, .. } = &*self.0;
        metrics.register(|registry| {
            registry.register("buyers_waiting", "Purchases that wait at the entrance", waiting.clone());
            let help = "Purchases that were refused because too many buyers were waiting";
            registry.register("buyers_refused", help, refused.clone());
        });
    }
}

/// Keeps the queue of a purchase in the map.
#[derive(Debug)]
struct Member {
    entrance: Entrance,
    name: QueueName,
}

impl Member {
    /// Also returns the turns of the queue. A cart uses the queue of its first event.
    fn join(entrance: &Entrance, purchase: &Purchase) -> (Self, Arc<Semaphore>) {
        let event = purchase.order.items.lines()[0].event_id.clone();
        let name = (event, purchase.terms.strategy, purchase.terms.charge_strategy);
        let mut queues = entrance.0.queues.lock();
        let queue = queues.entry(name.clone()).or_insert_with(|| Queue {
            turns: Arc::new(Semaphore::new(TURNS)),
            members: 0,
            waiting: 0,
            extra: BURST_EXTRA,
        });
        queue.members += 1;
        (Self { entrance: entrance.clone(), name }, queue.turns.clone())
    }

    fn queue_in<'a>(&self, queues: &'a mut HashMap<QueueName, Queue>) -> &'a mut Queue {
        queues.get_mut(&self.name).expect("a queue stays while it has a member")
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let mut queues = self.entrance.0.queues.lock();
        let queue = self.queue_in(&mut queues);
        queue.members -= 1;
        if queue.members == 0 {
            queues.remove(&self.name);
        }
    }
}

/// Counts a purchase among those that wait.
struct Waiting<'a>(&'a Member);

impl<'a> Waiting<'a> {
    fn begin(member: &'a Member) -> Result<Self, NotAdmitted> {
        let entrance = &member.entrance.0;
        let mut queues = entrance.queues.lock();
        let queue = member.queue_in(&mut queues);
        let kept_for_others = if queue.waiting < SHORT_QUEUE { 0 } else { KEPT_FOR_SHORT };
        if entrance.waiting.get() + kept_for_others >= WAITING_MAX {
            return Err(NotAdmitted::QueueFull);
        }
        if queue.waiting >= QUEUE_MAX {
            queue.extra = queue.extra.checked_sub(1).ok_or(NotAdmitted::QueueFull)?;
        }
        queue.waiting += 1;
        entrance.waiting.inc();
        Ok(Self(member))
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let entrance = &self.0.entrance.0;
        let mut queues = entrance.queues.lock();
        let queue = self.0.queue_in(&mut queues);
        queue.waiting -= 1;
        entrance.waiting.dec();
        if queue.waiting <= QUEUE_MAX / 2 {
            queue.extra = BURST_EXTRA;
        }
    }
}
