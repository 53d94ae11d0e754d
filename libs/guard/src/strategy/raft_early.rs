//! `raft-early`: a common mistake, for the workshop. It releases the lock before it writes.
//!
//! **How it works.** The section takes the lock of `raft`, reads the stock and releases the lock. Then it
//! writes.
//!
//! **What it guarantees.** Nothing. In real code the mistake looks like
//! `let stock = { let _lock = lock().await; read().await };`, or like a lock around a function that only
//! schedules the write.
//!
//! **What breaks it.** Two concurrent buyers: the second reads before the first has written.
//!
//! **Source.** "Lost update" in Berenson et al., [A Critique of ANSI SQL Isolation
//! Levels](https://arxiv.org/abs/cs/0701157), 1995.

use ticketing_types::Strategy;
use ticketing_types::strategy::{Lock, Scope};

/// Whether the lock is released between the section's read and its write.
pub(crate) fn releases_before_the_write(strategy: Strategy) -> bool {
    strategy.properties().lock == Lock::Cluster(Scope::OnlyTheRead)
}
