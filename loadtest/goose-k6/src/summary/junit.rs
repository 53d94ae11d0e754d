//! Writes test results as JUnit XML, the format that CI systems display.

use std::time::Duration;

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
    /// How long the test took, if that was measured.
    pub time: Option<Duration>,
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

    let cases: String = cases.iter().map(|case| case.element(suite)).collect();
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
            time: None,
        }));
    }
    cases
}

impl Case {
    fn element(&self, suite: &str) -> String {
        // GitLab shows an element's content, and other systems its `message`.
        let message = escape(&self.message);
        let child = |tag| format!("<{tag} message=\"{message}\">{message}</{tag}>");
        let content = match self.result {
            CaseResult::Pass => String::new(),
            CaseResult::Failure => child("failure"),
            CaseResult::Error => child("error"),
            CaseResult::Skipped => child("skipped"),
        };
        let names = format!("name=\"{}\" classname=\"{}\"", escape(&self.name), escape(suite));
        let time = self.time.map_or_default(|time| format!(" time=\"{:.3}\"", time.as_secs_f64()));
        format!("<testcase {names}{time}>{content}</testcase>\n")
    }
}

/// Escapes an attribute's value or an element's text. A parser would turn a literal line break in an
/// attribute into a space, and XML cannot represent most other control characters.
fn escape(text: &str) -> String {
    let is_illegal = |c: char| (c < ' ' && c != '\n') || matches!(c, '\u{fffe}' | '\u{ffff}');
    html_escape::encode_double_quoted_attribute(text).replace(is_illegal, " ").replace('\n', "&#10;")
}
