//! Checks that each lock's history is linearizable.
//!
//! A history is linearizable if each operation can be assigned an instant between its call and its return,
//! such that a sequential lock executing them in that order gives the same responses. `lock.rs` specifies
//! that lock. The search is Wing and Gong's algorithm with Lowe's improvement, from the `todc-utils` crate.
//!
//! * Each lock is checked alone, which is sufficient (Herlihy and Wing 1990). An acquire of several names is
//!   one operation on each.
//! * The search time is exponential in the number of concurrent operations. So the history is cut into
//!   windows of [`KNOWN_MAX`] operations. A later window begins with an unknown holder: it may miss a
//!   violation, but never reports a false one.
//! * A window with more than [`OPEN_MAX`] operations of unknown outcome is skipped, and counted.

use std::collections::BTreeSet;

use lock_core::LockName;
use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};

use super::Observation;
use super::lock::{Lock, Outcome};
use super::operation::{Operation, operations};

/// Operations with a known outcome in one window.
pub(super) const KNOWN_MAX: usize = 24;
/// Operations with an unknown outcome in one window.
pub(super) const OPEN_MAX: usize = 16;

/// The result of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    /// One message per window that is not linearizable.
    pub(crate) violations: Vec<String>,
    pub(crate) searched: u64,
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
    let mut found = Findings::default();
    for name in names {
        check_lock(name, &operations(history, name), &mut found);
    }
    found
}

fn check_lock(name: &LockName, operations: &[Operation], found: &mut Findings) {
    let mut returns: Vec<usize> = operations.iter().filter_map(|operation| operation.returned).collect();
    returns.sort_unstable();
    let mut after = None;
    for chunk in returns.chunks(KNOWN_MAX) {
        let end = chunk[chunk.len() - 1];
        let window = window(operations, after.replace(end), end);
        if window.iter().filter(|operation| operation.returned.is_none()).count() > OPEN_MAX {
            found.skipped += 1;
        } else if !window.is_empty() {
            found.searched += 1;
            if !is_linearizable(&window) {
                found.violations.push(format!("the history of {name} is not linearizable: {window:?}"));
            }
        }
    }
}

/// Returns the operations that return after position `after`, up to `end`. Writes still in flight at `end`
/// are included with an unknown outcome.
fn window(operations: &[Operation], after: Option<usize>, end: usize) -> Vec<Operation> {
    let is_before = |step: usize| after.is_some_and(|after| step <= after);
    // The highest token that was known before the window. All holders with lower tokens had ended when it was
    // granted.
    let acquired = operations.iter().filter(|operation| operation.returned.is_some_and(is_before));
    let token = acquired
        .filter_map(|operation| match operation.outcome {
            Outcome::Acquired(_, token) => Some(token),
            _ => None,
        })
        .max();
    let cut = |operation: &Operation| {
        let is_obsolete = operation.token().is_some_and(|own| Some(own) < token);
        match operation.returned {
            Some(returned) if is_before(returned) => None,
            _ if is_obsolete && (is_before(operation.called) || operation.is_open()) => None,
            // A read that began before the window may show the state of that time.
            Some(_) if is_before(operation.called) && operation.is_read() => None,
            Some(returned) if returned > end => operation.before_return(),
            _ => Some(operation.clone()),
        }
    };
    // Nothing holds the lock at the beginning of the history.
    let start = match after {
        None => Some(Outcome::SeenFree),
        Some(_) => token.map(Outcome::KnownToken),
    };
    let mut window: Vec<Operation> =
        operations.iter().filter(|operation| operation.called < end).filter_map(cut).collect();
    if let Some(start) = start {
        window.insert(0, Operation::known(0, 0, start));
    }
    window
}

fn is_linearizable(window: &[Operation]) -> bool {
    // Each operation has its own process. Open operations return after all others.
    let mut steps = Vec::new();
    for (process, operation) in window.iter().enumerate() {
        steps.push((operation.called, process, Action::Call(operation.outcome)));
        steps.push((operation.returned.unwrap_or(usize::MAX), process, Action::Response(operation.outcome)));
    }
    steps.sort_by_key(|(step, ..)| *step);
    let actions = steps.into_iter().map(|(_, process, action)| (process, action));
    WGLChecker::<Lock>::is_linearizable(History::from_actions(actions.collect()))
}

#[cfg(test)]
mod tests;
