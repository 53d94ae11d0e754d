//! In-memory FIFO queues, keyed by name. A queue is removed when its last request leaves.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Mutex as FairMutex, OwnedMutexGuard};

/// One mutex for each name.
#[derive(Debug, Default)]
pub struct Mutexes(Arc<Queues<()>>);

// Programs may use this type in `catch_unwind`, and parking_lot's mutex lacks these markers.
impl std::panic::UnwindSafe for Mutexes {}
impl std::panic::RefUnwindSafe for Mutexes {}

impl Mutexes {
    /// Locks all of `names`, in sorted order to prevent deadlocks.
    pub async fn lock(&self, names: &[String]) -> Vec<Front<()>> {
        let mut locked = Vec::new();
        for name in names.iter().collect::<BTreeSet<_>>() {
            locked.push(self.0.front(name).await);
        }
        locked
    }
}

/// The queues by name. The request at the front of a queue owns its `T`, and leaves it to the next one.
#[derive(Debug, Default)]
pub(crate) struct Queues<T: Default>(Mutex<HashMap<String, Arc<FairMutex<T>>>>);

impl<T: Default> Queues<T> {
    /// Waits until this request is at the front of the queue.
    pub(crate) async fn front(self: &Arc<Self>, name: &str) -> Front<T> {
        let place = Place::new(self, name);
        let value = place.mutex.clone().lock_owned().await;
        Front { value, place }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<FairMutex<T>>>> {
        self.0.lock()
    }
}

/// A guard for the front position in a queue. Dropping it lets the next request in. Field order matters:
/// `value` must be dropped before `place`.
#[derive(Debug)]
pub struct Front<T: Default> {
    pub(crate) value: OwnedMutexGuard<T>,
    place: Place<T>,
}

impl<T: Default> Front<T> {
    /// Whether another request is in the queue.
    pub(crate) fn has_waiters(&self) -> bool {
        // The map, this place and its guard have one reference each.
        Arc::strong_count(&self.place.mutex) > 3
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
        let mutex = queues.lock().entry(name.to_owned()).or_default().clone();
        Self { queues: queues.clone(), name: name.to_owned(), mutex }
    }
}

impl<T: Default> Drop for Place<T> {
    fn drop(&mut self) {
        let mut queues = self.queues.lock();
        // Drop this reference under the map's lock. Otherwise two requests leaving at once could each see the
        // other's reference, and leak the queue.
        drop(std::mem::take(&mut self.mutex));
        if queues.get(&self.name).is_some_and(|mutex| Arc::strong_count(mutex) == 1) {
            queues.remove(&self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_requests_that_leave_at_the_same_moment_leave_no_queue_behind() {
        let queues = Arc::new(Queues::<()>::default());
        let together = Arc::new(std::sync::Barrier::new(2));
        for _ in 0..2_000 {
            let leaving = [(); 2].map(|()| {
                let (place, together) = (Place::new(&queues, "a"), together.clone());
                std::thread::spawn(move || {
                    together.wait();
                    drop(place);
                })
            });
            for thread in leaving {
                thread.join().expect("it leaves");
            }
            assert_eq!(queues.lock().len(), 0);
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
        let both = [["a", "b"], ["b", "a"]].map(|names| {
            let mutexes = mutexes.clone();
            tokio::spawn(async move {
                for _ in 0..200 {
                    let locked = mutexes.lock(&names.map(str::to_owned)).await;
                    tokio::task::yield_now().await;
                    drop(locked);
                }
            })
        });
        for task in both {
            task.await.expect("no deadlock");
        }
    }

    #[tokio::test]
    async fn a_queue_ends_with_its_last_request_and_shows_whether_another_one_waits() {
        let queues = Arc::new(Queues::<()>::default());
        let front = queues.front("a").await;
        assert!(!front.has_waiters());
        {
            let mut second = Box::pin(queues.front("a"));
            let polled =
                std::future::poll_fn(|cx| std::task::Poll::Ready(second.as_mut().poll(cx).is_ready()));
            assert!(!polled.await);
            assert!(front.has_waiters());
        }
        assert!(!front.has_waiters());
        drop(front);
        assert_eq!(queues.lock().len(), 0);
    }
}
