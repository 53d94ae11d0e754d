//! The clocks of the simulated machines.
//!
//! There is one true time, the virtual nanoseconds of the runtime. The code under test cannot read it. Each
//! node and client has its own clock, which runs a little faster or slower, and its timers follow that clock.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use super::executor;
use super::scope::Scope;

/// Clocks start at one day, so that code can subtract from them.
const UPTIME_NS: u64 = 24 * 60 * 60 * 1_000_000_000;
/// The [`clock_rate`] of a clock without drift.
const NOMINAL_RATE: u128 = 1_000_000;

/// True time since the simulation began, in nanoseconds.
pub(crate) fn true_ns() -> u64 {
    nanos(executor::now())
}

/// A time on the clock of one machine, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LocalInstant(u64);

impl LocalInstant {
    /// Reads the clock of the machine whose task is running.
    pub(super) fn read() -> Self {
        let elapsed_ns = u128::from(true_ns()) * clock_rate() / NOMINAL_RATE;
        Self(UPTIME_NS + u64::try_from(elapsed_ns).expect("a simulation is short"))
    }
}

/// Converts a duration on the current machine's clock into true time. Rounded up, because a timer must not
/// fire early.
pub(super) fn true_duration(duration: Duration) -> Duration {
    let clock_rate = clock_rate();
    if clock_rate == NOMINAL_RATE {
        return duration;
    }
    // The extra nanosecond is a margin for `LocalInstant::read`, which rounds down.
    let ns = (duration.as_nanos() * NOMINAL_RATE).div_ceil(clock_rate) + 1;
    Duration::from_nanos(u64::try_from(ns).expect("a simulation is short"))
}

/// The time on the current machine's clock.
pub(crate) fn local_time() -> Duration {
    Duration::from_nanos(LocalInstant::read().0)
}

/// Returns the true time at which the current machine's clock reaches `local`, or now if it already has.
pub(crate) fn true_ns_at(local: Duration) -> u64 {
    true_ns() + nanos(true_duration(local.saturating_sub(local_time())))
}

/// The speed of the current machine's clock, in local microseconds per true second.
fn clock_rate() -> u128 {
    let drift_ppm = Scope::current().map_or(0, |scope| scope.drift_ppm());
    NOMINAL_RATE.checked_add_signed(i128::from(drift_ppm)).expect("clocks run forward")
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).expect("a simulation is short")
}

impl openraft_rt::Instant for LocalInstant {
    fn now() -> Self {
        Self::read()
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration.as_nanos().try_into().ok()?).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration.as_nanos().try_into().ok()?).map(Self)
    }
}

impl Add<Duration> for LocalInstant {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        Self(self.0 + nanos(duration))
    }
}

impl AddAssign<Duration> for LocalInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for LocalInstant {
    type Output = Self;
    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - nanos(duration))
    }
}

impl SubAssign<Duration> for LocalInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for LocalInstant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}
