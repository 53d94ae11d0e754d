//! Collects what a check finds, and turns it into a verdict with a sentence.

use std::fmt::Debug;

use ticketing_types::audit::{Invariant, Verdict};

/// The maximum number of findings quoted in a verdict.
const QUOTED_MAX: usize = 3;

/// What a check has found so far.
#[derive(Default)]
pub(super) struct Findings {
    violations: Vec<String>,
    unknowns: Vec<String>,
}

impl Findings {
    pub(super) fn is_empty(&self) -> bool {
        self.violations.is_empty() && self.unknowns.is_empty()
    }

    /// Records a violation, which makes the verdict `fail`.
    pub(super) fn fail(&mut self, what: String) {
        self.violations.push(what);
    }

    /// Records why the check is inconclusive. The verdict is then `unknown`, unless there is a violation.
    pub(super) fn unknown(&mut self, what: String) {
        self.unknowns.push(what);
    }

    /// Records that two services' counts differ. That is a violation only if the sale is at rest.
    pub(super) fn differ(&mut self, at_rest: bool, what: String) {
        if at_rest {
            self.fail(what)
        } else {
            self.unknown(format!("{what}, but the sale is still in progress"))
        }
    }

    /// Returns the verdict. `pass_detail` is its explanation if nothing was found.
    pub(super) fn verdict(self, pass_detail: String) -> Invariant {
        let (verdict, found) = match (self.violations.is_empty(), self.unknowns.is_empty()) {
            (true, true) => return Invariant { verdict: Verdict::Pass, detail: pass_detail },
            (false, _) => (Verdict::Fail, self.violations),
            (true, false) => (Verdict::Unknown, self.unknowns),
        };
        let mut detail = found.iter().take(QUOTED_MAX).map(String::as_str).collect::<Vec<_>>().join("; ");
        if found.len() > QUOTED_MAX {
            detail.push_str(&format!("; and {} more", found.len() - QUOTED_MAX));
        }
        Invariant { verdict, detail }
    }
}

/// Returns an enum variant's name in lowercase.
pub(super) fn name(variant: impl Debug) -> String {
    format!("{variant:?}").to_lowercase()
}
