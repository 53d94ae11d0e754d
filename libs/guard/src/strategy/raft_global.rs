//! `raft-global`: a common mistake, for the workshop. It uses one lock for everything.
//!
//! **How it works.** Like `raft`, but all events share one lock. Its write compares the version, and stores
//! no fencing token. Tokens only order the holders of one lock: this one's would refuse `raft` buyers who
//! still hold the lock of their event.
//!
//! **What it promises.** The same as `raft`: no seat is sold twice.
//!
//! **What breaks it.** Nothing breaks, but buyers of different events wait for each other. With one event you
//! cannot see that; with many events this strategy is as slow as with one.
//!
//! **Source.** Python's global interpreter lock and Linux's former "big kernel lock" are the famous examples.

/// The names to lock instead of those of the events.
pub(crate) fn names() -> [String; 1] {
    ["shop".to_owned()]
}
