//! In-memory FIFO queues, keyed by name. A queue is removed when its last request leaves.
//!
//! Each queue is a fair async mutex, and the request that holds it is at the *front*. The queues are the
//! locks of the strategy `process`, and are also where an instance's requests wait before they ask a lock
//! service or the database for a lock.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Mutex as FairMutex, OwnedMutexGuard};

/// One mutex for each name.
#[derive(Debug, Default)]
pub(crate) struct Mutexes(Arc<Queues<()>>);

impl Mutexes {
    /// Locks all of `names`, in sorted order to prevent deadlocks.
    pub(crate) async fn lock(&self, names: &[String]) -> Vec<Front<()>> {
        let mut guards = Vec::new();
        let sorted_names: BTreeSet<_> = names.iter().collect();
        for name in sorted_names {
            guards.push(self.0.wait_for_front(name).await);
        }
        guards
    }
}

/// A set of queues. The request at the front of a queue owns its `T`, and leaves it to the next one.
#[derive(Debug, Default)]
pub(crate) struct Queues<T: Default> {
    by_name: Mutex<HashMap<String, Arc<FairMutex<T>>>>,
}

impl<T: Default> Queues<T> {
    /// Waits until this request is at the front of the queue.
    pub(crate) async fn wait_for_front(self: &Arc<Self>, name: &str) -> Front<T> {
        let place = Place::new(self, name);
        let value = place.mutex.clone().lock_owned().await;
        Front { value, place }
    }
}

/// A guard for the front position in a queue. Dropping it lets the next request in. Field order matters:
/// `value` must be dropped before `place`, whose drop counts the remaining references.
#[derive(Debug)]
pub(crate) struct Front<T: Default> {
    pub(crate) value: OwnedMutexGuard<T>,
    place: Place<T>,
}

impl<T: Default> Front<T> {
    /// Whether another request is in the queue.
    pub(crate) fn has_waiters(&self) -> bool {
        // The map, this place and its guard have one reference each.
        const REFERENCES_WITHOUT_WAITERS: usize = 3;
        Arc::strong_count(&self.place.mutex) > REFERENCES_WITHOUT_WAITERS
    }
}

/// A request's place in a queue. Dropping the last one removes the queue.
#[derive(Debug)]
struct Place<T: Default> {
    queues: Arc<Queues<T>>,
    name: String,
    mutex: Arc<FairMutex<T>>,
}

impl<T: Default> Place<T> {
    fn new(queues: &Arc<Queues<T>>, name: &str) -> Self {
        let mutex = queues.by_name.lock().entry(name.to_owned()).or_default().clone();
        Self { queues: queues.clone(), name: name.to_owned(), mutex }
    }
}

impl<T: Default> Drop for Place<T> {
    fn drop(&mut self) {
        let mut queues = self.queues.by_name.lock();
        // Drop this reference under the map's lock. Otherwise two requests leaving at once could each see the
        // other's reference, and leak the queue.
        drop(std::mem::take(&mut self.mutex));

        // The queue is empty if only the map still refers to it.
        let is_empty = queues.get(&self.name).is_some_and(|mutex| Arc::strong_count(mutex) == 1);
        if is_empty {
            queues.remove(&self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn two_requests_that_leave_at_the_same_moment_leave_no_queue_behind() {
        let queues = Arc::new(Queues::<()>::default());
        let barrier = Arc::new(std::sync::Barrier::new(2));

        // The race window is short, so repeat the scenario many times.
        for _ in 0..2_000 {
            let threads = [(); 2].map(|()| {
                let place = Place::new(&queues, "a");
                let barrier = barrier.clone();
                std::thread::spawn(move || {
                    barrier.wait();
                    drop(place);
                })
            });
            for thread in threads {
                thread.join().expect("the thread leaves the queue without a panic");
            }
            assert_eq!(queues.by_name.lock().len(), 0);
        }
    }

    #[tokio::test]
    async fn the_second_request_waits_until_the_first_has_left() {
        let mutexes = Mutexes::default();
        let names = ["a".to_owned()];
        let first = mutexes.lock(&names).await;

        let waiting = tokio::time::timeout(std::time::Duration::from_millis(20), mutexes.lock(&names));
        assert!(waiting.await.is_err());

        drop(first);
        assert_eq!(mutexes.lock(&names).await.len(), 1);
    }

    #[tokio::test]
    async fn carts_with_the_same_names_in_another_order_do_not_block_each_other() {
        let mutexes = Arc::new(Mutexes::default());
        let tasks = [["a", "b"], ["b", "a"]].map(|names| {
            let mutexes = mutexes.clone();
            tokio::spawn(async move {
                for _ in 0..200 {
                    let guards = mutexes.lock(&names.map(str::to_owned)).await;
                    tokio::task::yield_now().await;
                    drop(guards);
                }
            })
        });

        for task in tasks {
            task.await.expect("no deadlock");
        }
    }

    #[tokio::test]
    async fn a_queue_ends_with_its_last_request_and_shows_whether_another_one_waits() {
        let queues = Arc::new(Queues::<()>::default());
        let front = queues.wait_for_front("a").await;
        assert!(!front.has_waiters());

        // A second request joins the queue when it is first polled, and leaves when it is dropped.
        let mut second = Box::pin(queues.wait_for_front("a"));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(front.has_waiters());
        drop(second);
        assert!(!front.has_waiters());

        drop(front);
        assert_eq!(queues.by_name.lock().len(), 0);
    }
}
