//! The judge: gives every verdict of the load test, the page and the labs, from [`Evidence`](crate::Evidence)
//! alone and without I/O.
//!
//! ```text
//! Evidence ─▶ round ─▶ RoundReport ─▶ sides ─▶ SideReport ─▶ run ─▶ verdict and exit status
//! ```
//!
//! | function | its question |
//! |---|---|
//! | [`round()`] | Did the invariants hold, were they guaranteed, and did the buyers race? |
//! | [`sides`] | What do a protection's rounds show together, and did the race do damage without it? |
//! | [`run()`] | What do all sides and thresholds show, and was anything tested? |
//!
//! All three return a [`Verdict`] with its reason. Their callers only display it.

mod checks;
mod contention;
mod earlier_sales;
mod election;
mod guarantees;
mod invariants;
mod lock_survival;
mod race;
mod reasons;
mod retries;
mod round;
mod run;
mod script;
mod side;
mod verdict;

pub use self::checks::CheckId;
pub use self::contention::Contention;
pub use self::earlier_sales::{earlier_sales, violations};
pub use self::invariants::Subject;
pub use self::round::{Protections, round};
pub use self::run::{
    Check, EXIT_INCOMPLETE, EXIT_THRESHOLD, Kind, Metric, Part, Reading, Run, RunVerdict, Threshold, run,
};
pub use self::side::{Control, Rates, Side, experiment, sides};
pub use self::verdict::{Verdict, round_names};

#[cfg(test)]
mod tests;
