//! `raft-global`: a common mistake, for the workshop. It uses one lock for everything.
//!
//! **How it works.** Like `raft`, but all events share one lock. Its write compares the version, and stores
//! no fencing token. Tokens only order the holders of one lock: a token from the global lock would fence out
//! `raft` buyers who still hold their event's lock.
//!
//! **What it guarantees.** The same as `raft`: no seat is sold twice.
//!
//! **What breaks it.** Nothing breaks, but buyers of different events wait for each other. With one event you
//! cannot see that; with many events this strategy is as slow as with one.
//!
//! **Source.** Python's global interpreter lock and Linux's former "big kernel lock" are the famous examples.

/// Returns the single lock name that replaces the per-event names.
pub(crate) fn names() -> [String; 1] {
    ["shop".to_owned()]
}
