//! A monotonic clock that keeps running during system suspend.
//!
//! On Linux and macOS, Rust's `Instant` and all timers stop during a suspend, but the cluster's clock keeps
//! running. A laptop that wakes up after an hour has lost its sessions, and must know that before it writes
//! anything.

use std::time::Duration;

/// Returns the time since boot, including time spent suspended.
#[cfg(any(target_os = "linux", target_os = "macos"))]
pub(crate) fn now() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    // On macOS, unlike Linux, this clock keeps running during a suspend: see `man clock_gettime`.
    #[cfg(target_os = "macos")]
    let clock = rustix::time::ClockId::Monotonic;
    Duration::try_from(rustix::time::clock_gettime(clock)).unwrap_or_default()
}

/// The fallback for other systems: the time since the first call, which may exclude time spent suspended.
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
pub(crate) fn now() -> Duration {
    static START: std::sync::LazyLock<std::time::Instant> = std::sync::LazyLock::new(std::time::Instant::now);
    START.elapsed()
}
