//! The clocks of the simulated machines.
//!
//! There is one true time, the virtual nanoseconds of the runtime. Nodes and clients cannot read it. Each of
//! them has its own clock, which runs a little faster or slower, and its timers follow that clock.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use super::executor;
use super::scope::Scope;

/// Clocks start at one day, so that code can subtract from them.
const UPTIME_NS: u64 = 86_400_000_000_000;
const MILLION: u128 = 1_000_000;

/// True time since the simulation began, in nanoseconds.
pub(crate) fn true_ns() -> u64 {
    nanos(executor::now())
}

/// A time on the clock of one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LocalInstant(u64);

impl LocalInstant {
    pub(super) fn read() -> Self {
        let passed = u128::from(true_ns()) * rate() / MILLION;
        Self(UPTIME_NS + u64::try_from(passed).expect("a simulation is short"))
    }
}

/// Converts a duration on the current machine's clock into true time. Rounded up, because a timer must not
/// fire early.
pub(super) fn true_span(span: Duration) -> Duration {
    let rate = rate();
    if rate == MILLION {
        return span;
    }
    let ns = (span.as_nanos() * MILLION).div_ceil(rate) + 1;
    Duration::from_nanos(u64::try_from(ns).expect("a simulation is short"))
}

/// The time on the clock of the current scope.
pub(crate) fn local_time() -> Duration {
    Duration::from_nanos(LocalInstant::read().0)
}

/// Returns the true time at which the current scope's clock reaches `local`, or now if it already has.
pub(crate) fn true_moment(local: Duration) -> u64 {
    true_ns() + nanos(true_span(local.saturating_sub(local_time())))
}

/// Local microseconds in one true second.
fn rate() -> u128 {
    let drift = Scope::current().map_or(0, |scope| scope.drift_ppm());
    u128::try_from(i128::try_from(MILLION).expect("small") + i128::from(drift)).expect("clocks run forward")
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).expect("a simulation is short")
}

impl openraft_rt::Instant for LocalInstant {
    fn now() -> Self {
        Self::read()
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.0.checked_add(span.as_nanos().try_into().ok()?).map(Self)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.0.checked_sub(span.as_nanos().try_into().ok()?).map(Self)
    }
}

impl Add<Duration> for LocalInstant {
    type Output = Self;
    fn add(self, span: Duration) -> Self {
        Self(self.0 + nanos(span))
    }
}

impl AddAssign<Duration> for LocalInstant {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for LocalInstant {
    type Output = Self;
    fn sub(self, span: Duration) -> Self {
        Self(self.0 - nanos(span))
    }
}

impl SubAssign<Duration> for LocalInstant {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl Sub for LocalInstant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}
