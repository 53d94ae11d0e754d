//! What each invariant is about, and shorthands for its result.

use ticketing_types::audit::InvariantId::{self, I1, I2, I3, I4, I5, I6, I7, I8, I9, I10, I11, I12};
use ticketing_types::audit::{Invariant, Verdict};

/// What a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// The stock.
    Seats,
    /// The charges.
    Money,
    /// An anomaly in either of them may fail the check.
    Both,
}

impl Subject {
    pub(super) fn of(id: &InvariantId) -> Self {
        match id {
            I1 | I2 | I7 | I8 | I10 => Self::Seats,
            I3 | I4 | I5 | I11 => Self::Money,
            I6 | I9 | I12 => Self::Both,
        }
    }
}

pub(super) fn pass(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Pass, detail }
}

pub(super) fn unknown(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Unknown, detail }
}

pub(super) fn fail(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Fail, detail }
}
