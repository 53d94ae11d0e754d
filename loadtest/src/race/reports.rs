//! `--report-file`: writes the cases for CI, as JSON or as JUnit XML.

use std::iter;
use std::path::PathBuf;

use anyhow::bail;
use buyers::judge::{Check, EXIT_INCOMPLETE, Kind};

use super::finding::Outcome;
use super::plan::Plan;
use super::wording;
use crate::explain::conclusion::Conclusion;
use crate::report::reserved_files::{Format, ReportFile, ReservedFiles};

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

pub(super) fn write(
    files: &mut ReservedFiles,
    plan: &Plan,
    outcome: &Outcome,
    exit_status: u8,
) -> anyhow::Result<()> {
    let checks = Vec::from_iter(outcome.cases.iter().map(|case| Check {
        kind: Kind::Audit,
        rule: wording::name(case.name).to_owned(),
        verdict: case.finding.verdict(),
        observed: wording::finding(plan, &case.finding).join("\n"),
        value: None,
        strategy: None,
    }));
    let reason = checks[0].observed.lines().next().unwrap_or_default().to_owned();
    let conclusion = Conclusion {
        times: outcome.cases.iter().map(|case| case.time).collect(),
        ..Conclusion::new(outcome.verdict(), Some(exit_status), reason, checks)
    };
    let result = files.write(&conclusion, iter::repeat(None));
    files.record_error(result)
}
