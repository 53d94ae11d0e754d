//! The async runtime behind the service: tokio on a real member, a deterministic one in the simulation.
//!
//! The modules `service`, `raft` (without its sockets and files) and `replica` are generic over
//! [`ServiceRt`]. In the simulation several members, their clients and their disks share one thread and a
//! virtual clock, and every run can be repeated exactly from its seed. So this code must not use real time or
//! any other source of nondeterminism: no `tokio::spawn`, `tokio::time` or `tokio::sync::watch`, no
//! `Instant::now` or `SystemTime`, no unbiased `select!`, no iteration over a `HashMap`. The other channels
//! and locks of tokio are fine.

use std::io;
use std::time::Duration;

use openraft::AsyncRuntime;
use openraft::async_runtime::Instant as _;
pub use openraft_rt::Select2;

/// A runtime that the lock service can run on.
pub trait ServiceRt: AsyncRuntime + Send + Sync + 'static {
    /// The monotonic clock of the member that runs this code. It means nothing to another member.
    fn now() -> Self::Instant {
        Self::Instant::now()
    }

    /// The time since `earlier` on that clock.
    fn since(earlier: Self::Instant) -> Duration {
        Self::now().saturating_duration_since(earlier)
    }

    /// Runs a long computation on a separate thread, so that it does not delay heartbeats. The default
    /// implementation instead runs it inline.
    fn compute<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        async move { Ok(work()) }
    }

    /// Yields to the other tasks that are ready.
    fn let_others_run() -> impl Future<Output = ()> + Send {
        Self::sleep(Duration::ZERO)
    }
}

/// The runtime of real members.
pub type Tokio = openraft_rt_tokio::TokioRuntime;

impl ServiceRt for Tokio {
    fn compute<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send {
        Self::spawn_blocking(work)
    }

    /// Yielding also lets tokio poll its sockets. A zero-length sleep might not yield at all.
    fn let_others_run() -> impl Future<Output = ()> + Send {
        tokio::task::yield_now()
    }
}
