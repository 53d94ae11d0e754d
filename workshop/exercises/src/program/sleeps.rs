//! Decides how far a sleep advances the virtual clock.
//!
//! Jitter must not change the iteration in which a loop reaches its deadline, because the search expects the
//! same calls after the same replies. So the first run to reach a sleep fixes its length, and later runs with
//! the same history reuse it.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Arc, Mutex};

use crate::model::call::Reply;

/// Sleep lengths in milliseconds, keyed by a hash of the copy's history. Shared by all runs for one verdict.
#[derive(Clone, Default)]
pub(crate) struct Lengths(Arc<Mutex<HashMap<u64, u64>>>);

/// The sleeps of one run.
pub(super) struct Sleeps {
    lengths: Lengths,
    seen: DefaultHasher,
    /// Virtual time spent in calls that bypassed the helper, and so did not advance the program's clock.
    missed_ms: u64,
}

impl Sleeps {
    pub(super) fn new(lengths: Lengths, copy: impl Hash) -> Self {
        let mut seen = DefaultHasher::new();
        copy.hash(&mut seen);
        Self { lengths, seen, missed_ms: 0 }
    }

    pub(super) fn add_reply(&mut self, reply: Reply, missed_ms: u64) {
        Some(reply).hash(&mut self.seen);
        self.missed_ms += missed_ms;
    }

    /// Returns the milliseconds that pass in the next sleep.
    pub(super) fn elapsed_ms(&mut self, wanted_ms: u64) -> u64 {
        None::<Reply>.hash(&mut self.seen);
        let mut lengths = self.lengths.0.lock().expect("no holder panics");
        let length = *lengths.entry(self.seen.finish()).or_insert(wanted_ms);
        length.saturating_add(std::mem::take(&mut self.missed_ms))
    }
}
