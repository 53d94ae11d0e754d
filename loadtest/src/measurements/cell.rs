//! [`Cell`]: an amount of *damage* (oversold seats or extra charges), as tables and scoreboards show it.

use std::fmt;

use buyers::Verdict;

/// A count of damage, and the verdict on it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cell {
    /// `None` if a count would claim more than the run has shown.
    pub(crate) count: Option<Range>,
    pub(crate) verdict: Verdict,
}

/// The lowest and the highest count of several rounds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Range {
    min: i64,
    pub(crate) max: i64,
}

impl Cell {
    /// Returns the verdict whose color the cell gets.
    pub(crate) fn tone(self) -> Verdict {
        match self.count {
            Some(_) if self.verdict == Verdict::Fail => Verdict::Fail,
            Some(count) if count.max > 0 => Verdict::Damage,
            Some(_) => Verdict::Pass,
            None => self.verdict,
        }
    }
}

/// Writes the count, such as `24–30` or `2 fail`, or else a word such as `untested`.
impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            Some(count) if self.verdict.is_problem() => write!(f, "{count} {}", self.verdict.name()),
            Some(count) => count.fmt(f),
            None => f.write_str(self.verdict.name()),
        }
    }
}

/// Returns the range of the values, which is 0 if there are none.
pub(crate) fn range(values: impl IntoIterator<Item = i64> + Clone) -> Range {
    Range { min: values.clone().into_iter().min().unwrap_or(0), max: values.into_iter().max().unwrap_or(0) }
}

impl Range {
    pub(crate) fn is_one(self) -> bool {
        self.min == 1 && self.max == 1
    }
}

/// Writes `min–max`, or one number if they are equal.
impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max { self.min.fmt(f) } else { write!(f, "{}–{}", self.min, self.max) }
    }
}
