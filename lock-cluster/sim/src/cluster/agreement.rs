//! Checks that all replicas are equal: every node must get the same state and the same events from a log
//! entry.
//!
//! The first node that applies an entry defines its result. Every later result is compared with it, including
//! replays after a restart and installed snapshots. An entry that was applied and then lost shows up as two
//! different results.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lock_core::{Event, LockState};
use lock_node::replica::Observer;

use crate::network::name;
use crate::trace::{Trace, hash_bytes};

/// The results of all log entries. Clones share them.
#[derive(Clone)]
pub(crate) struct Agreement(Arc<Mutex<Inner>>);

struct Inner {
    trace: Trace,
    entries: BTreeMap<u64, Applied>,
    violations: Vec<String>,
    applied: u64,
    restored: u64,
}

struct Applied {
    /// The node that applied the entry first.
    first: u64,
    state_hash: u64,
    events: Vec<Event>,
}

impl Agreement {
    pub(crate) fn new(trace: Trace) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            trace,
            entries: BTreeMap::new(),
            violations: Vec::new(),
            applied: 0,
            restored: 0,
        })))
    }

    pub(crate) fn violations(&self) -> Vec<String> {
        self.inner().violations.clone()
    }

    /// Returns how many entries were applied and how many snapshots were installed.
    pub(crate) fn counts(&self) -> (u64, u64) {
        let inner = self.inner();
        (inner.applied, inner.restored)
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
        inner.applied += 1;
        let node = self.node;
        let Some(known) = inner.entries.get(&index) else {
            inner.trace.record(&[node, index, hash], || {
                let events: Vec<String> = events.iter().map(|event| format!("{event:?}")).collect();
                format!("{} applied {index} first: {}", name(node), events.join("; "))
            });
            let applied = Applied { first: node, state_hash: hash, events: events.to_vec() };
            inner.entries.insert(index, applied);
            return;
        };
        if known.state_hash != hash || known.events != events {
            let violation = format!(
                "entry {index} has different results on {} and {}: {:?} / {events:?}",
                name(known.first),
                name(node),
                known.events
            );
            inner.violations.push(violation);
        }
    }

    fn restored(&self, index: Option<u64>, state: &LockState) {
        state.check_invariants();
        let hash = hash_state(state);
        let node = self.node;
        let mut inner = self.agreement.inner();
        inner.restored += 1;
        inner.trace.record(&[node, index.unwrap_or_default(), hash, 0x5a], || {
            format!("{} installed the snapshot of {index:?}", name(node))
        });
        // Membership entries are not reported, so compare with the closest entry at or before `index`.
        let known = index.and_then(|index| inner.entries.range(..=index).next_back());
        if let Some((known_index, known)) = known
            && known.state_hash != hash
        {
            let violation = format!(
                "the snapshot of {index:?} on {} is not the state after entry {known_index}",
                name(node)
            );
            inner.violations.push(violation);
        }
    }
}

fn hash_state(state: &LockState) -> u64 {
    let bytes = postcard::to_stdvec(&state.snapshot()).expect("plain values can be encoded");
    hash_bytes(&bytes)
}
