//! The runtime of the simulation: one thread, virtual time, and machines that can fail.
//!
//! [`SimRt`] adds two things to the `executor`: a [`Scope`] for each task, which is the machine that it
//! belongs to, and a clock for each machine. The lock service is generic over its runtime, so the same code
//! runs here and on real machines.

mod clock;
mod executor;
mod scope;
mod watch;

use std::io;
use std::time::Duration;

use lock_node::ServiceRt;
use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use rand::rngs::SmallRng;
use tokio::sync::oneshot::error::RecvError;

use self::executor::{Sleep, Timeout};
use self::watch::OrderedWatch;

pub(crate) use clock::{LocalInstant, local_time, true_ns, true_ns_at};
pub(crate) use scope::{JoinHandle, Scope, take_panics};

/// Implements openraft's runtime interface on the deterministic executor.
#[derive(Debug)]
pub(crate) struct SimRt {
    seed: u64,
}

impl SimRt {
    /// Creates a runtime whose random numbers all depend on `seed`.
    pub(crate) fn with_seed(seed: u64) -> Self {
        Self { seed }
    }
}

impl ServiceRt for SimRt {}

impl AsyncRuntime for SimRt {
    type JoinError = RecvError;
    type JoinHandle<T: OptionalSend + 'static> = JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = LocalInstant;
    type TimeoutError = &'static str;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = SmallRng;
    // Tokio's synchronization primitives need no tokio runtime. Only its watch channel is replaced.
    type Mpsc = TokioMpsc;
    type Watch = OrderedWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        Scope::spawn(Scope::current(), future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Sleep::new(clock::true_duration(duration))
    }

    fn sleep_until(deadline: LocalInstant) -> Self::Sleep {
        Self::sleep(deadline - LocalInstant::read())
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Timeout { future: Box::pin(future), timer: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: LocalInstant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Self::timeout(deadline - LocalInstant::read(), future)
    }

    /// A panic fails the whole run ([`take_panics`]), so no caller needs to know of it.
    fn is_panic(_: &RecvError) -> bool {
        false
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        executor::rng()
    }

    fn new(_threads: usize) -> Self {
        Self::with_seed(0)
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        executor::run(self.seed, future)
    }

    /// Runs `work` immediately, because a second thread would break determinism.
    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = Result<T, io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        std::future::ready(Ok(work()))
    }
}
