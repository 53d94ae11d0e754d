//! The connection slots of a port.
//!
//! Each connection costs a file descriptor and some memory, so a port has a limited number of slots. When all slots are
//! taken, a new connection replaces **the one that has been idle for the longest time**. A connection with a request in
//! progress is never replaced; if all have one, the new connection waits. So clients that connect and send nothing only
//! displace each other.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

/// A younger connection is not replaced by one that can wait. In a burst, its request has only not been read yet.
/// A longer time would let silent connections delay all others.
const IDLE_MIN: Duration = Duration::from_millis(250);
/// How often a connection that waits looks for a slot.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The slots of one port. Clones share them.
#[derive(Clone, Debug)]
pub struct Seats(Arc<Mutex<Room>>);

#[derive(Debug)]
struct Room {
    max: usize,
    taken: usize,
    /// Idle connections, the longest idle first.
    idle: BTreeMap<u64, (CancellationToken, Instant)>,
    next_ticket: u64,
}

/// The slot of one connection, released when dropped. A new connection is idle.
#[derive(Debug)]
pub struct Seat {
    seats: Seats,
    /// The key among the idle ones; [`AT_WORK`] while a request is in progress.
    ticket: AtomicU64,
    lost: CancellationToken,
}

const AT_WORK: u64 = 0;

impl Seats {
    /// Slots for `max` connections.
    pub fn new(max: usize) -> Self {
        Self(Arc::new(Mutex::new(Room { max, taken: 0, idle: BTreeMap::new(), next_ticket: AT_WORK + 1 })))
    }

    /// Takes a slot for a new connection. Returns `None` if all connections have requests in progress.
    pub fn take(&self) -> Option<Seat> {
        self.take_from_idle(Duration::ZERO)
    }

    /// Waits for a slot that is free, or whose connection has been idle for a while.
    pub async fn wait(&self) -> Seat {
        loop {
            if let Some(seat) = self.take_from_idle(IDLE_MIN) {
                return seat;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn take_from_idle(&self, idle_min: Duration) -> Option<Seat> {
        let mut room = self.room();
        if room.taken >= room.max {
            let (evicted, _) =
                room.idle.first_entry().filter(|idle| idle.get().1.elapsed() >= idle_min)?.remove();
            evicted.cancel();
            room.taken -= 1;
        }
        room.taken += 1;
        let lost = CancellationToken::new();
        let ticket = room.draw(lost.clone());
        Some(Seat { seats: self.clone(), ticket: AtomicU64::new(ticket), lost })
    }

    fn room(&self) -> MutexGuard<'_, Room> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Room {
    fn draw(&mut self, lost: CancellationToken) -> u64 {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.idle.insert(ticket, (lost, Instant::now()));
        ticket
    }
}

impl Seat {
    /// A request begins: the slot cannot be lost until [`Self::rest`].
    pub fn work(&self) {
        let mut room = self.seats.room();
        if room.idle.remove(&self.ticket.load(Ordering::Relaxed)).is_some() {
            self.ticket.store(AT_WORK, Ordering::Relaxed);
        }
    }

    /// The connection is idle again.
    pub fn rest(&self) {
        let mut room = self.seats.room();
        if self.ticket.load(Ordering::Relaxed) == AT_WORK {
            let ticket = room.draw(self.lost.clone());
            self.ticket.store(ticket, Ordering::Relaxed);
        }
    }

    /// Waits until the slot is lost to another connection. This one must then be closed.
    pub async fn lost(&self) {
        self.lost.cancelled().await;
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut room = self.seats.room();
        let ticket = self.ticket.load(Ordering::Relaxed);
        // A lost slot already belongs to another connection.
        if ticket == AT_WORK || room.idle.remove(&ticket).is_some() {
            room.taken -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_lost(seat: &Seat) -> bool {
        seat.lost.is_cancelled()
    }

    #[test]
    fn the_longest_idle_connection_is_replaced_and_a_busy_one_never() {
        let seats = Seats::new(3);
        let [first, second, third] = [(); 3].map(|()| seats.take().expect("there is room"));
        first.work();
        let fourth = seats.take().expect("the second is idle for the longest time");
        assert!(has_lost(&second) && !has_lost(&first) && !has_lost(&third));
        drop(second);

        first.rest();
        let fifth = seats.take().expect("the third is replaced, because the first was busy just now");
        assert!(has_lost(&third) && !has_lost(&first));
        for seat in [&first, &fourth, &fifth] {
            seat.work();
        }
        assert!(seats.take().is_none(), "all connections are busy");
    }

    #[tokio::test]
    async fn a_connection_that_can_wait_does_not_replace_one_that_has_just_arrived() {
        let seats = Seats::new(1);
        let first = seats.wait().await;
        let set_arrival = |time| seats.room().idle.values_mut().for_each(|(_, since)| *since = time);
        // The first connection stays new, however slow the machine is.
        set_arrival(Instant::now() + Duration::from_secs(3600));
        let mut second = Box::pin(seats.wait());
        assert!(futures::poll!(&mut second).is_pending() && !has_lost(&first));
        set_arrival(Instant::now());
        let _second = second.await;
        assert!(has_lost(&first), "it has sent nothing");
    }

    #[test]
    fn every_slot_is_released_once() {
        let seats = Seats::new(2);
        for _ in 0..10 {
            let idle = seats.take().expect("there is room");
            let busy = seats.take().expect("there is room");
            busy.work();
            let evicting = seats.take().expect("the idle one is replaced");
            // It has lost its slot already.
            idle.work();
            idle.rest();
            evicting.work();
            assert!(seats.take().is_none());
        }
        assert_eq!(seats.room().taken, 0);
    }
}
