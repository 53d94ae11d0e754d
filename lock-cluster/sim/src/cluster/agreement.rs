//! Checks that all replicas are equal: every node must get the same state and the same events from a log
//! entry.
//!
//! The first node that applies an entry defines its result. Every later result is compared with it, including
//! replays after a restart and installed snapshots. If an applied entry is lost and another takes its index,
//! that index has two different results.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lock_core::{Event, LockState};
use lock_node::replica::Observer;

use crate::site::endpoint_name;
use crate::trace::{Trace, hash_bytes};

/// An arbitrary number that marks an installed snapshot in the trace hash.
const SNAPSHOT_TAG: u64 = 0x5a;

/// The expected results of the applied entries, and the violations found so far. Clones share them.
#[derive(Clone)]
pub(crate) struct Agreement(Arc<Mutex<Inner>>);

struct Inner {
    trace: Trace,
    /// The first result of each entry, by log index.
    entries: BTreeMap<u64, EntryResult>,
    violations: Vec<String>,
    entries_applied: u64,
    snapshots_installed: u64,
}

struct EntryResult {
    /// The node that applied the entry first.
    first_node: u64,
    state_hash: u64,
    events: Vec<Event>,
}

impl Agreement {
    pub(crate) fn new(trace: Trace) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            trace,
            entries: BTreeMap::new(),
            violations: Vec::new(),
            entries_applied: 0,
            snapshots_installed: 0,
        })))
    }

    pub(crate) fn violations(&self) -> Vec<String> {
        self.inner().violations.clone()
    }

    /// Returns how many entries were applied, summed over all nodes.
    pub(crate) fn entries_applied(&self) -> u64 {
        self.inner().entries_applied
    }

    pub(crate) fn snapshots_installed(&self) -> u64 {
        self.inner().snapshots_installed
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reports one node's applied entries and installed snapshots to the [`Agreement`] check.
pub(super) struct ReplicaObserver {
    agreement: Agreement,
    node: u64,
}

impl ReplicaObserver {
    pub(super) fn new(agreement: Agreement, node: u64) -> Self {
        Self { agreement, node }
    }
}

impl Observer for ReplicaObserver {
    fn applied(&self, index: u64, events: &[Event], state: &LockState) {
        state.check_invariants();
        let hash = hash_state(state);
        let mut inner = self.agreement.inner();
        inner.entries_applied += 1;
        let node = self.node;

        let Some(expected) = inner.entries.get(&index) else {
            // This node is the first to apply the entry, so its result becomes the expected one.
            inner.trace.record(&[node, index, hash], || {
                let events: Vec<String> = events.iter().map(|event| format!("{event:?}")).collect();
                format!("{} applied {index} first: {}", endpoint_name(node), events.join("; "))
            });
            let applied = EntryResult { first_node: node, state_hash: hash, events: events.to_vec() };
            inner.entries.insert(index, applied);
            return;
        };

        if expected.state_hash != hash || expected.events != events {
            let violation = format!(
                "entry {index} has different results on {} and {}: {:?} / {events:?}",
                endpoint_name(expected.first_node),
                endpoint_name(node),
                expected.events
            );
            inner.violations.push(violation);
        }
    }

    fn restored(&self, index: Option<u64>, state: &LockState) {
        state.check_invariants();
        let hash = hash_state(state);
        let node = self.node;
        let mut inner = self.agreement.inner();
        inner.snapshots_installed += 1;
        inner.trace.record(&[node, index.unwrap_or_default(), hash, SNAPSHOT_TAG], || {
            format!("{} installed the snapshot of {index:?}", endpoint_name(node))
        });

        // Membership entries are not reported, so compare with the closest entry at or before `index`.
        let expected = index.and_then(|index| inner.entries.range(..=index).next_back());
        if let Some((expected_index, expected)) = expected
            && expected.state_hash != hash
        {
            let violation = format!(
                "the snapshot of {index:?} on {} is not the state after entry {expected_index}",
                endpoint_name(node)
            );
            inner.violations.push(violation);
        }
    }
}

fn hash_state(state: &LockState) -> u64 {
    let bytes = postcard::to_vec(&state.snapshot()).expect("plain values can be encoded");
    hash_bytes(&bytes)
}
