//! Writes test results as JUnit XML, the format that CI systems display.

use serde_json::Value;

use super::json::members;

/// A test case.
pub struct Case {
    /// What was tested.
    pub name: String,
    /// What the test found.
    pub result: CaseResult,
    /// The reason for any result but a pass.
    pub message: String,
}

/// The results that JUnit distinguishes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CaseResult {
    /// The test found no fault.
    Pass,
    /// The test found a fault.
    Failure,
    /// The test ran, but could not decide.
    Error,
    /// The test did not run.
    Skipped,
}

/// Returns a document with one test suite.
pub fn document(suite: &str, cases: &[Case]) -> String {
    let count = |result| cases.iter().filter(|case| case.result == result).count();
    let mut counts = format!("tests=\"{}\" failures=\"{}\"", cases.len(), count(CaseResult::Failure));
    // k6's `jUnit` has neither of these.
    for (attribute, count) in [("errors", count(CaseResult::Error)), ("skipped", count(CaseResult::Skipped))]
    {
        if count > 0 {
            counts += &format!(" {attribute}=\"{count}\"");
        }
    }

    let cases: String = cases.iter().map(Case::element).collect();
    let suite = format!("<testsuite name=\"{}\" {counts}>\n{cases}</testsuite>", escape(suite));
    format!("<?xml version=\"1.0\"?>\n<testsuites {counts}>\n{suite}\n</testsuites>\n")
}

/// Returns each threshold of `handleSummary`'s data as a test case.
pub(crate) fn threshold_cases(data: &Value) -> Vec<Case> {
    let mut cases = Vec::new();
    for (metric_name, metric) in members(&data["metrics"]) {
        cases.extend(members(&metric["thresholds"]).map(|(source, verdict)| Case {
            name: format!("{metric_name} - {source}"),
            result: if verdict["ok"] == true { CaseResult::Pass } else { CaseResult::Failure },
            message: "failed".to_owned(),
        }));
    }
    cases
}

impl Case {
    fn element(&self) -> String {
        let child = |tag| format!("<{tag} message=\"{}\"/>", escape(&self.message));
        let content = match self.result {
            CaseResult::Pass => String::new(),
            CaseResult::Failure => child("failure"),
            CaseResult::Error => child("error"),
            CaseResult::Skipped => child("skipped"),
        };
        format!("<testcase name=\"{}\">{content}</testcase>\n", escape(&self.name))
    }
}

/// Escapes an attribute's value. A parser would turn a literal line break into a space, and XML cannot
/// represent most other control characters.
fn escape(text: &str) -> String {
    let is_illegal = |c: char| (c < ' ' && c != '\n') || matches!(c, '\u{fffe}' | '\u{ffff}');
    html_escape::encode_double_quoted_attribute(text).replace(is_illegal, " ").replace('\n', "&#10;")
}
