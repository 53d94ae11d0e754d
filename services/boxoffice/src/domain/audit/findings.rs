//! Collects what a check finds, and turns it into a verdict with a sentence.

use std::fmt::Debug;

use ticketing_types::audit::{Invariant, Verdict};

/// How many examples a check names.
const EXAMPLES: usize = 3;

/// What a check has found so far.
#[derive(Default)]
pub(super) struct Findings {
    wrong: Vec<String>,
    open: Vec<String>,
}

impl Findings {
    /// Whether nothing is wrong, and nothing is open.
    pub(super) fn is_empty(&self) -> bool {
        self.wrong.is_empty() && self.open.is_empty()
    }

    /// Something is wrong.
    pub(super) fn wrong(&mut self, what: String) {
        self.wrong.push(what);
    }

    /// Something cannot be decided yet.
    pub(super) fn open(&mut self, what: String) {
        self.open.push(what);
    }

    /// Numbers of two services differ. That is wrong only if the sale is at rest.
    pub(super) fn differ(&mut self, at_rest: bool, what: String) {
        if at_rest {
            self.wrong(what)
        } else {
            self.open(format!("{what}, but the sale is still in progress"))
        }
    }

    /// Returns the verdict. `kept` says how the promise was kept, if nothing was found.
    pub(super) fn verdict(self, kept: String) -> Invariant {
        let (verdict, found) = match (self.wrong.is_empty(), self.open.is_empty()) {
            (true, true) => return Invariant { verdict: Verdict::Pass, detail: kept },
            (false, _) => (Verdict::Fail, self.wrong),
            (true, false) => (Verdict::Unknown, self.open),
        };
        let mut detail = found.iter().take(EXAMPLES).map(String::as_str).collect::<Vec<_>>().join("; ");
        if found.len() > EXAMPLES {
            detail.push_str(&format!("; and {} more", found.len() - EXAMPLES));
        }
        Invariant { verdict, detail }
    }
}

/// Returns the word for a status or a kind.
pub(super) fn name(variant: impl Debug) -> String {
    format!("{variant:?}").to_lowercase()
}
