//! Runs all tasks on one thread, in virtual time.
//!
//! Time stands still while any task can run. When all of them wait, it jumps to the next timer.
//! tokio's paused clock does the same, but only in whole milliseconds.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::FutureExt as _;
use futures::executor::{LocalPool, LocalSpawner};
use futures::task::LocalSpawnExt as _;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

/// Orders timers by deadline, and timers with the same deadline by creation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TimerId {
    deadline: Duration,
    sequence: u64,
}

struct State {
    now: Duration,
    timers: BTreeMap<TimerId, Waker>,
    timers_created: u64,
    rng: SmallRng,
    spawner: LocalSpawner,
}

thread_local! {
    /// The state of this thread's most recent simulation.
    static STATE: RefCell<Option<State>> = const { RefCell::new(None) };
}

fn with_state<T>(use_state: impl FnOnce(&mut State) -> T) -> T {
    STATE.with_borrow_mut(|state| use_state(state.as_mut().expect("a simulation runs on this thread")))
}

/// Runs a simulation until `main` has ended, and then drops all its tasks.
pub(super) fn run<T>(seed: u64, main: impl Future<Output = T>) -> T {
    let mut pool = LocalPool::new();
    let rng = SmallRng::seed_from_u64(seed);
    let spawner = pool.spawner();
    STATE.set(Some(State { now: Duration::ZERO, timers: BTreeMap::new(), timers_created: 0, rng, spawner }));

    let mut main = pin!(main);
    let woken = Arc::new(Woken(AtomicBool::new(true)));
    let waker = Waker::from(woken.clone());
    loop {
        let main_can_run = woken.0.swap(false, Ordering::Relaxed);
        if !main_can_run {
            // The other tasks have stalled too, so only a timer can wake one.
            fire_next_timer();
        } else if let Poll::Ready(result) = main.as_mut().poll(&mut Context::from_waker(&waker)) {
            return result;
        }
        pool.run_until_stalled();
    }
}

/// The main task's waker: a flag that tells [`run`] to poll it again.
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Advances time to the earliest timer, and wakes its task.
fn fire_next_timer() {
    with_state(|state| {
        let (timer, waker) =
            state.timers.pop_first().expect("a deadlock: all tasks wait, and no timer is set");
        state.now = timer.deadline;
        waker.wake();
    });
}

pub(super) fn spawn(task: impl Future<Output = ()> + 'static) {
    // Fails only for a task that a destructor starts after the end of the simulation.
    let _ = with_state(|state| state.spawner.clone()).spawn_local(task);
}

/// The time since the simulation began; zero outside of one.
pub(super) fn now() -> Duration {
    STATE.with_borrow(|state| state.as_ref().map_or(Duration::ZERO, |state| state.now))
}

/// Returns a new generator, seeded from the simulation's own.
pub(super) fn rng() -> SmallRng {
    SmallRng::seed_from_u64(with_state(|state| state.rng.random()))
}

/// Completes after a span of virtual time.
pub(crate) struct Sleep(TimerId);

impl Sleep {
    pub(super) fn new(duration: Duration) -> Self {
        with_state(|state| {
            state.timers_created += 1;
            Self(TimerId { deadline: state.now + duration, sequence: state.timers_created })
        })
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self(timer) = *self;
        if now() >= timer.deadline {
            return Poll::Ready(());
        }
        with_state(|state| state.timers.insert(timer, context.waker().clone()));
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        with_state(|state| state.timers.remove(&self.0));
    }
}

/// A future with a deadline. If both are ready, the future's result wins.
pub(crate) struct Timeout<F> {
    pub(super) future: Pin<Box<F>>,
    pub(super) timer: Sleep,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.future.poll_unpin(context) {
            Poll::Ready(result) => Poll::Ready(Ok(result)),
            Poll::Pending => self.timer.poll_unpin(context).map(|()| Err("the deadline has passed")),
        }
    }
}
