//! The virtual clock that the judge gives to each *copy* (process) of the learner's program.
//!
//! `shop.py`, `shop.mjs` and `shop.rs` replace the clock of their language. It starts at `SHOP_CLOCK_MS`, and
//! each reply moves it forward by its header `Elapsed-Ms`. A sleep is the request `POST /sleep/MILLISECONDS`,
//! which gets such a reply at once (see [`super::sleeps`]). These *helpers* also send `Slept-Ms`, the sum of
//! the sleeps, with each call.
//!
//! A loop can also depend on its own jitter, as in "stop if the next sleep would pass the deadline". So at
//! the first error reply, the helpers seed `random` and `Math.random` with `SHOP_SEED`. Until then they are
//! unseeded, so that the judge notices a program that shuffles its locks.
//!
//! Other programs read the real clock. The judge cannot advance that, so it rewrites names that may contain a
//! timestamp.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::model::call::Name;

/// The Unix time of [`StartTime::First`].
const START_MS: u64 = 2_000_000_000_000;
/// The offset of [`StartTime::Later`]: 400 days, 1 hour, 1 minute and 11.111 seconds. It changes every date
/// and time field in any time zone.
const LATER_OFFSET_MS: u64 = 400 * 86_400_000 + 3_671_111;
/// How often a repeated call's virtual duration can double. It then takes 12 days.
pub(super) const DOUBLINGS_MAX: usize = 30;

/// When a copy starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartTime {
    First,
    Later,
}

impl StartTime {
    pub(super) fn unix_ms(self) -> u64 {
        if self == Self::First { START_MS } else { START_MS + LATER_OFFSET_MS }
    }
}

/// Returns the virtual duration of a call that already occurred `earlier_count` times with the same reply.
///
/// The time doubles, so a loop reaches a deadline of a second in 10 iterations, and one of an hour in 22.
pub(super) fn elapsed_ms(earlier_count: usize) -> u64 {
    1 << earlier_count.min(DOUBLINGS_MAX)
}

/// Guesses whether a name contains a time or its hash, from two consecutive digits. `purchase-1-v2` has none.
pub(crate) fn may_contain_time(name: &Name) -> bool {
    name.as_str().as_bytes().windows(2).any(|pair| pair.iter().all(u8::is_ascii_digit))
}

/// Returns a substitute for the name that the program might choose at a later time.
pub(crate) fn later_name(name: &Name) -> Name {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    Name::parse(&format!("later-{}", hasher.finish())).expect("the name is short")
}
