//! Decides how far a sleep advances the virtual clock of a *copy* (process) of the learner's program.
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
pub(crate) struct SleepLengths(Arc<Mutex<HashMap<u64, u64>>>);

/// The sleeps of one run.
pub(super) struct Sleeps {
    lengths: SleepLengths,
    /// A running hash of the copy's identity, its replies (as `Some`) and its sleeps (as `None`).
    history: DefaultHasher,
    /// Virtual time that the program's clock has missed, because calls bypassed our client library.
    missed_ms: u64,
}

impl Sleeps {
    pub(super) fn new(lengths: SleepLengths, copy_identity: impl Hash) -> Self {
        let mut history = DefaultHasher::new();
        copy_identity.hash(&mut history);
        Self { lengths, history, missed_ms: 0 }
    }

    /// Adds a reply to the history. The next sleep makes up for `missed_ms`.
    pub(super) fn add_reply(&mut self, reply: Reply, missed_ms: u64) {
        Some(reply).hash(&mut self.history);
        self.missed_ms += missed_ms;
    }

    /// Adds a sleep to the history, and returns the virtual milliseconds that it takes.
    pub(super) fn add_sleep(&mut self, requested_ms: u64) -> u64 {
        None::<Reply>.hash(&mut self.history);
        let mut lengths = self.lengths.0.lock().expect("no holder panics");
        let length_ms = *lengths.entry(self.history.finish()).or_insert(requested_ms);

        let missed_ms = std::mem::take(&mut self.missed_ms);
        length_ms.saturating_add(missed_ms)
    }
}
