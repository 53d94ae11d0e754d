//! [`LastComplete`]: keeps a comparison's last complete report while a new run may still fail.
//!
//! A run starts by marking its reports as incomplete. Without a copy, a mistyped `--target` would cost the
//! minutes that the earlier report took.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use buyers::Verdict;
use serde_json::json;

use super::reserved_files::{ReportFile, read_json};

/// The copies, such as `report.last-complete.html`.
#[derive(Default)]
pub(crate) struct LastComplete(Vec<PathBuf>);

impl LastComplete {
    /// Copies the files if the first one, a JSON report, is from a run that finished.
    pub(crate) fn keep(files: &[ReportFile]) -> anyhow::Result<Self> {
        let files: Vec<_> = files.iter().filter(|file| !file.is_stream()).map(|file| &file.path).collect();
        let report = files.first().and_then(|path| read_json(path).ok());
        // `script.json` is a list of runs, each with the same result.
        let verdict = report.as_ref().map(|report| &report.get(0).unwrap_or(report)["result"]["verdict"]);
        if verdict.is_some_and(|verdict| *verdict != json!(Verdict::Incomplete)) {
            for path in files.iter().filter(|path| path.is_file()) {
                let copy = copy_of(path);
                fs::copy(path, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
            }
        }
        Ok(Self(files.into_iter().map(|path| copy_of(path)).collect()))
    }

    /// Deletes the copies, because this run has finished.
    pub(crate) fn delete(&self) {
        for copy in &self.0 {
            // A copy that stays is harmless.
            let _ = fs::remove_file(copy);
        }
    }
}

fn copy_of(path: &Path) -> PathBuf {
    path.with_extension(format!("last-complete.{}", path.extension().unwrap_or_default().display()))
}
