//! [`Progress`]: the phase and response counts of a running round (one simulated sale).
//!
//! The round and its buyers update it, and the round's caller can poll it.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The phase of a round.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The events are being created.
    #[default]
    Preparing,
    /// The buyers send their purchases.
    Burst,
    /// The buyers of the retry storm send theirs.
    Storm,
    /// Waiting until all purchases and holds have ended.
    Resting,
    /// Reading the audits.
    Checking,
    /// Judged.
    Done,
}

/// The progress of a round.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RoundProgress {
    /// The current phase.
    pub phase: Phase,
    /// Responses in this phase.
    pub answered: u64,
    /// Requests of this phase; retries may add some.
    pub expected: u64,
    /// Responses of the burst, by status and slug.
    pub outcomes: BTreeMap<String, u64>,
}

/// The progress of a running round. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Progress(Arc<Mutex<RoundProgress>>);

impl Progress {
    /// Starts a phase and resets the response count. `expected` is its planned requests, without retries.
    pub fn enter(&self, phase: Phase, expected: u64) {
        let mut progress = self.0.lock();
        progress.phase = phase;
        progress.answered = 0;
        progress.expected = expected;
    }

    /// Counts a response, and during the burst also its outcome.
    pub fn count_response(&self, response: &crate::PurchaseResponse) {
        let mut progress = self.0.lock();
        progress.answered += 1;
        if progress.phase == Phase::Burst {
            *progress.outcomes.entry(response.label()).or_default() += 1;
        }
    }

    /// Returns the current progress.
    pub fn now(&self) -> RoundProgress {
        self.0.lock().clone()
    }
}
