//! Records all events of a simulation run: always as one hash, and as text if the plan asks for it.
//!
//! Comparing hashes shows whether two runs diverged. Text costs ten times as much as the rest of the
//! simulation, so frequent events are formatted only if the text is kept.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::runtime::true_ns;

/// The record of one run. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Trace(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    hash: u64,
    events: u64,
    /// One line per event, or `None` if the text is not kept.
    lines: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(keeps_text: bool) -> Self {
        Self(Arc::new(Mutex::new(Inner { hash: FNV_OFFSET, events: 0, lines: keeps_text.then(Vec::new) })))
    }

    /// Records an event at the current time. `line` is not hashed, so `numbers` must distinguish the event
    /// from any other that could have happened.
    pub(crate) fn record(&self, numbers: &[u64], line: impl FnOnce() -> String) {
        let now_ns = true_ns();
        let mut inner = self.inner();
        inner.events += 1;
        inner.hash = mix(inner.hash, now_ns);
        for &number in numbers {
            inner.hash = mix(inner.hash, number);
        }

        if let Some(lines) = &mut inner.lines {
            lines.push(format!("{:>10.6} {}", now_ns as f64 / 1e9, line()));
        }
    }

    /// Records an event by hashing its text. For rare events, because the text is always formatted.
    pub(crate) fn record_text(&self, line: impl Into<String>) {
        let line = line.into();
        self.record(&[hash_bytes(line.as_bytes())], || line);
    }

    pub(crate) fn hash(&self) -> u64 {
        self.inner().hash
    }

    pub(crate) fn event_count(&self) -> u64 {
        self.inner().events
    }

    pub(crate) fn take_lines(&self) -> Vec<String> {
        self.inner().lines.take().unwrap_or_default()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0000_0100_0000_01b3;

/// A variant of FNV-1a over words, with a rotation: fast, and the same on every machine.
fn mix(hash: u64, word: u64) -> u64 {
    (hash ^ word).wrapping_mul(FNV_PRIME).rotate_left(23)
}

/// Reduces bytes to one number, which can be passed to [`Trace::record`].
pub(crate) fn hash_bytes(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let mut hash = mix(FNV_OFFSET, bytes.len() as u64);
    for word in words {
        hash = mix(hash, u64::from_le_bytes(*word));
    }
    rest.iter().fold(hash, |hash, byte| mix(hash, u64::from(*byte)))
}
