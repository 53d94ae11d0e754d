//! Renders a [`Conclusion`] as terminal text, Markdown, HTML and JUnit XML.

use askama::Template;
use buyers::Verdict;
use buyers::judge::{Check, Kind};
use goose_k6::junit::{self, Case, CaseResult};
use ticketing_types::plural;

use super::colors::Colors;
use super::markdown::{self, escape};
use super::wrap::{rows, wrap};
use crate::explain::conclusion::Conclusion;
use crate::explain::explanation::Explanation;

/// The terminal height that a summary should fit in.
const ROWS_MAX: usize = 30;

/// The `table` argument for an explanation that is printed without one.
const NO_TABLE: &str = "";

/// The HTML banner with the result and verdict. For a run without statistics, it is the whole page.
#[derive(Template)]
#[template(path = "conclusion.html")]
struct Banner<'a> {
    conclusion: &'a Conclusion,
    /// A sentence between the verdict and its reason.
    note: Option<&'a str>,
    checks: Vec<&'a Check>,
}

impl Banner<'_> {
    /// Returns a check's rule. A sale's `audit (STRATEGY)` is spelled out, but programs match it in the JSON.
    fn rule(&self, check: &Check) -> String {
        match check.strategy {
            Some(strategy) => format!("audit of the sale with --strategy {strategy}"),
            None => check.rule.clone(),
        }
    }

    /// Returns a check's observed value, without repeating audit counts that the explanation already gives.
    fn observed<'c>(&self, check: &'c Check) -> &'c str {
        let is_explained =
            self.conclusion.explanation.is_some() && check.kind == Kind::Audit && !check.verdict.is_problem();
        if is_explained { "counted in the shop's records, as described above" } else { &check.observed }
    }
}

impl Conclusion {
    /// Renders each check as a test case.
    pub(super) fn junit(&self) -> String {
        let cases = self.checks.iter().enumerate().map(|(index, check)| Case {
            name: check.rule.clone(),
            result: match check.verdict {
                Verdict::Pass => CaseResult::Pass,
                Verdict::Damage | Verdict::Fail => CaseResult::Failure,
                Verdict::Incomplete | Verdict::Unknown => CaseResult::Error,
                Verdict::Skipped | Verdict::Untested => CaseResult::Skipped,
            },
            message: check.observed.clone(),
            time: self.times.get(index).copied(),
        });
        junit::document("loadtest", &cases.collect::<Vec<_>>())
    }

    /// Formats one line per threshold, then the result. Audit checks appear in the command's own tables.
    pub(crate) fn text(&self) -> String {
        self.colored_text(Colors::Off)
    }

    pub(crate) fn colored_text(&self, colors: Colors) -> String {
        let thresholds = self.checks.iter().filter(|check| check.kind == Kind::Threshold);
        let lines = thresholds.map(|Check { rule, verdict, observed, .. }| match verdict {
            Verdict::Pass => format!("threshold met: {rule}, it was {observed}\n"),
            Verdict::Fail => format!("threshold missed: {rule}, it was {observed}\n"),
            Verdict::Damage => format!("threshold missed by an unsafe strategy: {rule}, it was {observed}\n"),
            _ => format!("threshold {}: {rule}, {observed}\n", verdict.name()),
        });
        format!("{}{}\n", lines.collect::<String>(), colors.verdict(self.verdict, &self.result()))
    }

    /// Formats the explanation for a terminal. The suggested command is not wrapped, so that it can be
    /// copied.
    pub(crate) fn explanation_text(&self) -> String {
        let Some(explanation) = &self.explanation else { return String::new() };
        explanation.text(explanation.why.len(), NO_TABLE, Colors::Off)
    }

    /// Formats the explanation, shortened if that makes it fit on one screen with the `rest` of the summary.
    pub(crate) fn explanation_text_above(&self, rest: &str) -> String {
        let Some(explanation) = &self.explanation else { return String::new() };
        explanation.text_above(rest, NO_TABLE, Colors::Off)
    }

    /// Returns the result in one line.
    pub(crate) fn result(&self) -> String {
        format!("Result: {}. {}", self.headline(), self.reason)
    }

    /// Renders the explanation and the result, then the checks in the format of goose's threshold table.
    pub(crate) fn markdown(&self) -> String {
        let mut text = String::new();
        if let Some(Explanation { happened, warnings, why, .. }) = &self.explanation {
            let details = [warnings.as_slice(), why].concat().join(" ");
            text += &format!("**{}** {}\n\n", escape(happened), escape(&details));
        }
        if let Some(next) = self.explanation.as_ref().and_then(Explanation::next) {
            text += &format!("{}:\n\n{}\n", escape(&next.purpose), markdown::code(&next.command));
        }
        text += &format!("**Result: {}.** {} {}\n", self.headline(), self.reason, self.day_and_time());

        let rows = self.checks.iter().map(|Check { rule, verdict, observed, .. }| {
            let bold = if verdict.is_problem() { "**" } else { "" };
            vec![escape(rule), escape(observed), format!("{bold}{}{bold}", word(verdict))]
        });
        text + &markdown::section(
            "Thresholds",
            &["Rule", "Observed", "Result"],
            1..2,
            &rows.collect::<Vec<_>>(),
        )
    }

    /// Renders the result and all checks as an HTML fragment.
    pub(crate) fn html_of_all(&self) -> String {
        self.html(None, |_| true)
    }

    /// Like [`Self::html_of_all`], for a page with its own table: it shows only audits that prevent a pass.
    pub(crate) fn html_of_problems(&self, note: Option<&str>) -> String {
        self.html(note, |check| check.kind != Kind::Audit || check.verdict.is_problem())
    }

    fn html(&self, note: Option<&str>, is_selected: fn(&Check) -> bool) -> String {
        let checks = self.checks.iter().filter(|check| is_selected(check)).collect();
        Banner { conclusion: self, note, checks }.to_string()
    }

    /// Returns a text such as "PASS, exit status 0".
    fn headline(&self) -> String {
        let status = self.exit_status.map(|status| format!(", exit status {status}"));
        format!("{}{}", word(&self.verdict), status.unwrap_or_default())
    }

    fn day_and_time(&self) -> String {
        self.date.truncate_to_second().to_string()
    }
}

impl Explanation {
    /// Like [`Self::text`], with as many reasons as fit on one screen with the `rest` of the summary.
    /// If it cannot fit at all, every reason is included.
    pub(super) fn text_above(&self, rest: &str, table: &str, colors: Colors) -> String {
        for reason_count in (0..=self.why.len()).rev() {
            let text = self.text(reason_count, table, colors);
            if rows(&text) + rows(rest) <= ROWS_MAX {
                return text;
            }
        }
        self.text(self.why.len(), table, colors)
    }

    /// Formats the explanation with its first `reason_count` reasons. They follow the table, whose cells they
    /// explain.
    pub(super) fn text(&self, reason_count: usize, table: &str, colors: Colors) -> String {
        let (shown, hidden) = self.why.split_at(reason_count);
        let mut text = colors.bold(wrap(&self.happened, 0).trim_end()) + "\n";
        text.extend(self.warnings.iter().map(|warning| wrap(warning, 0)));

        text += table;
        // On a full screen, a reason matters more than the blank line.
        if !table.is_empty() && hidden.is_empty() {
            text += "\n";
        }

        text.extend(shown.iter().map(|reason| wrap(reason, 0)));
        if !hidden.is_empty() {
            text +=
                &format!("A report, or a run with --details, has {}.\n", plural(hidden.len(), "more note"));
        }
        if let Some(next) = self.next() {
            text += &format!("{}  {}\n", wrap(&format!("{}:", next.purpose), 0), next.command);
        }
        text
    }
}

/// Returns a verdict in capitals, as headlines and tables show it.
fn word(verdict: &Verdict) -> String {
    verdict.name().to_uppercase()
}
