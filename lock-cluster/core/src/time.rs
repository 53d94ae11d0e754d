//! Cluster time and range-checked durations.
//!
//! The leader adds the time to each command; nothing in this crate reads a clock. Cluster time starts at 0
//! when the cluster is created, and never goes back. If a new leader sends an earlier time, the state keeps
//! its own. So an election can delay a session's expiry, but never makes it expire early.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::limits::{TTL_MS_MAX, TTL_MS_MIN, WAIT_MS_MAX};

/// A moment in cluster time, in milliseconds.
#[derive(
    Clone, Copy, Debug, Default, Display, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[display("{_0} ms")]
pub struct ClusterTime(u64);

impl ClusterTime {
    /// The time of a new cluster.
    pub const ZERO: Self = Self(0);

    /// Creates a time from milliseconds.
    pub const fn from_ms(ms: u64) -> Self {
        Self(ms)
    }

    /// Returns the milliseconds.
    pub const fn as_ms(self) -> u64 {
        self.0
    }

    /// Returns the time `ms` later. The sum saturates, because wrapping around would end sessions too early.
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`, or 0 if `earlier` is later.
    pub const fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// A duration is too short or too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be {min} to {max} milliseconds, not {value}")]
#[allow(missing_docs, reason = "the fields are explained by their names")]
pub struct OutOfRange {
    pub value: u64,
    pub min: u64,
    pub max: u64,
}

/// A duration of `MIN` to `MAX` milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u64")]
pub struct Ms<const MIN: u64, const MAX: u64>(u64);

/// The time to live of a session after its last keep-alive: 500 ms to 5 minutes.
pub type TtlMs = Ms<TTL_MS_MIN, TTL_MS_MAX>;

/// How long a request may wait for its locks: 0 to 60 seconds.
pub type WaitMs = Ms<0, WAIT_MS_MAX>;

impl WaitMs {
    /// The request does not wait. If a lock is not free, it fails.
    pub const ZERO: Self = Self(0);
}

impl<const MIN: u64, const MAX: u64> Ms<MIN, MAX> {
    /// Creates a duration, or fails if `ms` is outside `MIN..=MAX`.
    pub const fn new(ms: u64) -> Result<Self, OutOfRange> {
        if ms < MIN || ms > MAX {
            return Err(OutOfRange { value: ms, min: MIN, max: MAX });
        }
        Ok(Self(ms))
    }

    /// Returns the milliseconds.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl<const MIN: u64, const MAX: u64> TryFrom<u64> for Ms<MIN, MAX> {
    type Error = OutOfRange;

    fn try_from(ms: u64) -> Result<Self, OutOfRange> {
        Self::new(ms)
    }
}
