//! Checks that each lock's history is linearizable.
//!
//! A history is linearizable if each operation can be assigned an instant between its call and its return,
//! such that a sequential lock executing them in that order gives the same responses. `lock.rs` specifies
//! that lock. The search is Wing and Gong's algorithm with Lowe's improvement, from the `todc-utils` crate.
//!
//! * Each lock is checked alone, which is sufficient for operations on one lock (Herlihy and Wing 1990). An
//!   acquire of several names is one operation on each, so its atomicity is not checked.
//! * The search time is exponential in the number of concurrent operations. So the history is cut into
//!   windows of [`KNOWN_MAX`] operations. A later window begins with an unknown holder: it may miss a
//!   violation, but never reports a false one.
//! * A window with more than [`UNKNOWN_MAX`] operations of unknown outcome is skipped, and counted.

use std::collections::BTreeSet;

use lock_core::LockName;
use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};

use super::Observation;
use super::lock::{Lock, Outcome};
use super::operation::{Operation, operations};

/// The most operations that return within one window.
pub(super) const KNOWN_MAX: usize = 24;
/// The most operations that may still be in flight at the end of a searched window.
pub(super) const UNKNOWN_MAX: usize = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    /// One message per window that is not linearizable.
    pub(crate) violations: Vec<String>,
    /// The number of windows that were searched.
    pub(crate) searched: u64,
    /// The number of windows with too many unknown outcomes to search.
    pub(crate) skipped: u64,
}

/// Checks every lock of a history.
pub(crate) fn check(history: &[(u64, Observation)]) -> Findings {
    let mut names = BTreeSet::new();
    for (_, observation) in history {
        match observation {
            Observation::Acquires(_, acquired) => names.extend(acquired),
            Observation::Looks(_, name) => drop(names.insert(name)),
            _ => {}
        }
    }

    let mut findings = Findings::default();
    for name in names {
        check_lock(name, &operations(history, name), &mut findings);
    }
    findings
}

/// Cuts one lock's operations into windows, and searches each.
fn check_lock(name: &LockName, operations: &[Operation], findings: &mut Findings) {
    let mut returns: Vec<usize> = operations.iter().filter_map(|operation| operation.returned).collect();
    returns.sort_unstable();

    let mut previous_end = None;
    for chunk in returns.chunks(KNOWN_MAX) {
        let end = chunk[chunk.len() - 1];
        let window = select_window(operations, previous_end, end);
        previous_end = Some(end);

        let unknown_outcomes = window.iter().filter(|operation| operation.returned.is_none()).count();
        if unknown_outcomes > UNKNOWN_MAX {
            findings.skipped += 1;
        } else if !window.is_empty() {
            findings.searched += 1;
            if !is_linearizable(&window) {
                findings.violations.push(format!("the history of {name} is not linearizable: {window:?}"));
            }
        }
    }
}

/// Selects the operations to check between the history positions `after` (exclusive) and `end`. Writes still
/// in flight at `end` are included with an unknown outcome.
fn select_window(operations: &[Operation], after: Option<usize>, end: usize) -> Vec<Operation> {
    let is_before_window = |position: usize| after.is_some_and(|after| position <= after);
    // The highest token that was known before the window. All holders with lower tokens had ended when it was
    // granted.
    let earlier = operations.iter().filter(|operation| operation.returned.is_some_and(is_before_window));
    let highest_token = earlier
        .filter_map(|operation| match operation.outcome {
            Outcome::Acquired(_, token) => Some(token),
            _ => None,
        })
        .max();

    // The first operation states what is known at the start. A history begins with a free lock.
    let initial_outcome = match after {
        None => Some(Outcome::SeenFree),
        Some(_) => highest_token.map(Outcome::KnownToken),
    };
    let mut window = Vec::new();
    if let Some(outcome) = initial_outcome {
        window.push(Operation::known(0, 0, outcome));
    }

    for operation in operations.iter().filter(|operation| operation.called < end) {
        let began_earlier = is_before_window(operation.called);
        let is_obsolete = operation.token().is_some_and(|token| Some(token) < highest_token);
        match operation.returned {
            // The operation belongs to an earlier window.
            Some(returned) if is_before_window(returned) => {}
            // The operation's holder had ended before this window.
            _ if is_obsolete && (began_earlier || operation.is_uncertain()) => {}
            // A read that began before the window may show the state of that time.
            Some(_) if began_earlier && operation.is_read() => {}
            Some(returned) if returned > end => window.extend(operation.as_in_flight()),
            _ => window.push(operation.clone()),
        }
    }
    window
}

fn is_linearizable(window: &[Operation]) -> bool {
    // Each operation gets its own process in the checker. One that never returned is made to return last.
    let mut events = Vec::new();
    for (process, operation) in window.iter().enumerate() {
        events.push((operation.called, process, Action::Call(operation.outcome)));
        events.push((operation.returned.unwrap_or(usize::MAX), process, Action::Response(operation.outcome)));
    }
    events.sort_by_key(|(position, ..)| *position);

    let actions = events.into_iter().map(|(_, process, action)| (process, action));
    WGLChecker::<Lock>::is_linearizable(History::from_actions(actions.collect()))
}

#[cfg(test)]
mod tests;
