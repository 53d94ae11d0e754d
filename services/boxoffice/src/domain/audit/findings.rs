//! [`Findings`]: collects what the audit finds while it checks one invariant, and turns that into a verdict
//! (`pass`, `fail` or `unknown`) with an explanation.

use std::fmt::Debug;

use ticketing_types::audit::{Invariant, Verdict};

/// The maximum number of findings quoted in a verdict.
const QUOTED_MAX: usize = 3;

/// What a check has found so far.
#[derive(Default)]
pub(super) struct Findings {
    violations: Vec<String>,
    /// The reasons why the check is inconclusive.
    unknowns: Vec<String>,
}

impl Findings {
    pub(super) fn is_empty(&self) -> bool {
        self.violations.is_empty() && self.unknowns.is_empty()
    }

    /// Records a violation, which makes the verdict `fail`.
    pub(super) fn fail(&mut self, message: String) {
        self.violations.push(message);
    }

    /// Records why the check is inconclusive. The verdict is then `unknown`, unless there is a violation.
    pub(super) fn unknown(&mut self, message: String) {
        self.unknowns.push(message);
    }

    /// Records that two services' counts differ. That is a violation only if the sale is at rest (no pending
    /// purchase, no held seat), because the services are not read at the same instant.
    pub(super) fn mismatch(&mut self, at_rest: bool, message: String) {
        if at_rest {
            self.fail(message)
        } else {
            self.unknown(format!("{message}, but the sale is still in progress"))
        }
    }

    /// Returns the verdict. `pass_detail` is its explanation if nothing was found.
    pub(super) fn verdict(self, pass_detail: String) -> Invariant {
        if !self.violations.is_empty() {
            Invariant { verdict: Verdict::Fail, detail: summarize(&self.violations) }
        } else if !self.unknowns.is_empty() {
            Invariant { verdict: Verdict::Unknown, detail: summarize(&self.unknowns) }
        } else {
            Invariant { verdict: Verdict::Pass, detail: pass_detail }
        }
    }
}

/// Joins the first [`QUOTED_MAX`] messages, and says how many were left out.
fn summarize(messages: &[String]) -> String {
    if messages.len() <= QUOTED_MAX {
        return messages.join("; ");
    }
    let (quoted, omitted) = messages.split_at(QUOTED_MAX);
    format!("{}; and {} more", quoted.join("; "), omitted.len())
}

/// Returns an enum variant's name in lowercase.
pub(super) fn variant_name(variant: impl Debug) -> String {
    format!("{variant:?}").to_lowercase()
}
