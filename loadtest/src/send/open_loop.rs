//! [`OpenLoop`]: hands a sale's arrivals to a pool of goose users, each at its planned time.
//!
//! If all users are waiting for a slow shop, the next buyers queue. That wait is part of their latency, which
//! counts from the planned arrival. Only a delay while a user was free is the load generator's fault.

use std::time::{Duration, Instant};

use tokio::sync::{Barrier, Mutex};

use super::purchases::Purchases;
use super::send_buyers::HEAD_START;
use crate::measurements::lateness::Lateness;
use crate::plan::sale::arrivals::{Arrivals, Buyer};

/// How soon a waiting user notices Ctrl-C.
const SLEEP_MAX: Duration = Duration::from_millis(100);

pub(crate) struct OpenLoop {
    all_started: Barrier,
    /// The user who holds this waits for the next arrival. The other free ones queue behind it.
    queue: Mutex<(Arrivals, Lateness)>,
}

impl OpenLoop {
    /// Continues the count of `lateness` from earlier rounds.
    pub(crate) fn new(arrivals: Arrivals, users: usize, lateness: Lateness) -> Self {
        Self { all_started: Barrier::new(users), queue: Mutex::new((arrivals, lateness)) }
    }

    /// Waits until all users have started, and returns the start of the sale. Each must call this once.
    pub(crate) async fn join(&self, purchases: &Purchases) -> Instant {
        self.all_started.wait().await;
        purchases.start_clock(Instant::now() + HEAD_START)
    }

    /// Waits for the next buyer, and returns it with its planned arrival, until the sale is over.
    pub(crate) async fn next(&self, start: Instant) -> Option<(Buyer, Instant)> {
        let free_since = Instant::now();
        let (arrivals, lateness) = &mut *self.queue.lock().await;
        let (buyer, after) = arrivals.next()?;
        let planned = start + after;
        while !goose::is_killswitch_triggered() {
            let Some(wait) = planned.checked_duration_since(Instant::now()) else {
                lateness.add(planned.max(free_since).elapsed().as_secs_f64() * 1000.0);
                return Some((buyer, planned));
            };
            // tokio's timer rounds up to a millisecond, which would count as latency.
            tokio::task::spawn_blocking(move || std::thread::sleep(wait.min(SLEEP_MAX))).await.ok()?;
        }
        None
    }

    pub(crate) async fn lateness(&self) -> Lateness {
        self.queue.lock().await.1
    }
}

#[cfg(test)]
mod tests {
    use buyers::{Plan, RunId};
    use testkit::{DEADLINE, eventually};
    use ticketing_types::Strategy;

    use super::*;
    use crate::cli::Carts;

    /// A busy machine delays some buyers. Only a defect delays all of them, or sends one early.
    #[tokio::test]
    async fn a_buyer_is_handed_out_at_its_arrival() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        let arrivals = Arrivals::new(&plan, Carts { min: 1, max: 1 }, 5, Some(2 * DEADLINE));
        let open_loop = OpenLoop::new(arrivals, 1, Lateness::default());
        let start = Instant::now();

        eventually(DEADLINE, "a buyer who is on time", async || {
            let (_, planned) = open_loop.next(start).await.expect("a buyer");
            let delay = Instant::now().checked_duration_since(planned).expect("no buyer is early");
            (delay < Duration::from_millis(10)).then_some(())
        })
        .await;
    }
}
