//! Types for running a purchase step by step, as in a debugger.
//!
//! To demonstrate a race condition, two real purchases pause at [breakpoints](service_core::breakpoints) in
//! and after a critical section. At each one, a purchase gives a [`Report`] of the [`Step`] that it has just
//! finished. [`Row`] is the database row that the two compete for. Every `token` here is a fencing token.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How long a purchase may run step by step.
pub const TIME_MAX: Duration = Duration::from_mins(30);

/// The breakpoints in their order. Each is named after the step before it. The first three are inside a
/// critical section.
pub const BREAKPOINTS: [&str; 4] = ["lock", "read", "write", "unlock"];

/// The step that a request has just finished, and its result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum Step {
    /// The request entered the critical section. `token` is null without a lock.
    Locked { token: Option<u64> },
    /// Inventory has read the event.
    ReadStock { available: i64, version: i64 },
    /// Checkout has checked whether the buyer's idempotency key is in use.
    ReadKey { is_used: bool },
    /// The database has accepted the write.
    Written,
    /// The database rejected the write, because the row has a newer fencing token.
    RefusedToken,
    /// The database rejected the write, because the row changed in another way.
    RefusedChange,
    /// The request left the critical section and holds its seats. The card is charged next.
    Unlocked,
}

impl Step {
    /// Returns the position of this step's breakpoint in [`BREAKPOINTS`].
    pub fn position(self) -> usize {
        match self {
            Self::Locked { .. } => 0,
            Self::ReadStock { .. } | Self::ReadKey { .. } => 1,
            Self::Written | Self::RefusedToken | Self::RefusedChange => 2,
            Self::Unlocked => 3,
        }
    }

    /// Returns the breakpoint that follows this step.
    pub fn breakpoint(self) -> &'static str {
        BREAKPOINTS[self.position()]
    }
}

/// What a request reports at a breakpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    #[serde(flatten)]
    pub step: Step,
    /// After a write, the statement that the database accepted or rejected. After a read, the one that a
    /// write would use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    /// How long ago the step ended. The breakpoint sets this field in the JSON.
    #[serde(default)]
    pub waited_us: u64,
}

/// The row that a critical section reads and writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "table", rename_all = "snake_case")]
pub enum Row {
    /// Inventory's row for an event.
    Event { available: i64, version: i64, token: i64 },
    /// Checkout's row for a buyer's idempotency key. `owner` is a shortened purchase id.
    Fence { owner: Option<String>, token: i64 },
}

/// A row, and the name of the lock that guards it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GuardedRow {
    pub lock: String,
    pub row: Row,
}
