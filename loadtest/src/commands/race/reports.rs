//! `--report-file`: writes the script's test cases for CI, as JSON or as JUnit XML.

use std::path::{Path, PathBuf};
use std::{fs, iter};

use anyhow::{Context as _, bail};
use buyers::judge::{Check, EXIT_INCOMPLETE, Kind};
use serde::Deserialize;

use super::Verdict;
use crate::explain::conclusion::Conclusion;
use crate::report::reserved_files::{Format, ReportFile, ReservedFiles};

/// A test case, as `scripts/race/cases.js` writes it.
#[derive(Deserialize)]
struct Case {
    name: String,
    result: buyers::Verdict,
    text: String,
}

/// Replaces each report with a notice that the run has not finished.
pub(super) fn reserve(paths: &[PathBuf]) -> anyhow::Result<ReservedFiles> {
    let mut files = Vec::new();
    for path in paths {
        let format = match path.extension().and_then(|extension| extension.to_str()) {
            Some("json") => Format::Json,
            Some("xml") => Format::Junit,
            _ => bail!("--report-file {}: the file name must end with .json or .xml", path.display()),
        };
        files.push(ReportFile::new(path, format));
    }
    ReservedFiles::reserve(files, EXIT_INCOMPLETE)
}

pub(super) fn read_cases(path: &Path) -> anyhow::Result<Vec<Check>> {
    let json = fs::read(path).context("--report-file: the script wrote no test cases")?;
    let cases: Vec<Case> = serde_json::from_slice(&json).context("--report-file: invalid test cases")?;
    let to_check = |Case { name, result, text }| Check {
        kind: Kind::Audit,
        rule: name,
        verdict: result,
        observed: text,
        value: None,
        strategy: None,
    };
    Ok(cases.into_iter().map(to_check).collect())
}

/// After a failed reset check, no test has a verdict.
pub(super) fn all_unknown(mut cases: Vec<Check>, reason: &str) -> Vec<Check> {
    for case in &mut cases {
        case.verdict = buyers::Verdict::Unknown;
        case.observed = reason.replace('\n', " ");
    }
    cases
}

pub(super) fn write(files: &mut ReservedFiles, verdict: Verdict, cases: Vec<Check>) -> anyhow::Result<()> {
    let overall = match verdict {
        Verdict::Pass => buyers::Verdict::Pass,
        Verdict::Fail => buyers::Verdict::Fail,
        Verdict::Unknown => buyers::Verdict::Unknown,
    };
    let verdict_line = cases.first().and_then(|worst| worst.observed.lines().next()).unwrap_or_default();
    let conclusion = Conclusion::new(overall, Some(verdict as u8), verdict_line.to_owned(), cases);
    let result = files.write(&conclusion, iter::repeat(None));
    files.record_error(result)
}
