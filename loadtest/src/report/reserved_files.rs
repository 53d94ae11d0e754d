//! [`ReservedFiles`]: keeps a failed run from leaving a stale report.
//!
//! If a run fails or is killed, CI would publish the previous run's report as new. So a run first *reserves*
//! each file by writing a dated notice that there is no result yet. The report or the error later replaces
//! the notice. Files are written in place, which preserves symbolic links.

use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::iter;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use buyers::Verdict;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use kit_output::{Stream, errln};
use kit_text::file;
use kit_text::file::MIB;
use serde_json::{Value, json};

use crate::explain::conclusion::Conclusion;

/// The size limit of a JSON report that is read back, after decompression.
const REPORT_BYTES_MAX: usize = 256 * MIB;

/// The report files of a run in progress. Dropping it before they are written marks them as interrupted.
pub(crate) struct ReservedFiles {
    files: Vec<ReportFile>,
    /// The exit status after an error.
    error_status: u8,
    /// Whether the reports or an error have been recorded. A later error must not overwrite them.
    is_finalized: bool,
}

/// A report's destination and format.
#[derive(Clone)]
pub(crate) struct ReportFile {
    pub(crate) path: PathBuf,
    pub(crate) format: Format,
    pub(crate) gzip: Option<Compression>,
    /// Whether this is a k6 export. Failing to write one does not change the exit status.
    is_export: bool,
    /// The file's existing content, if it is also this run's baseline. Only a complete run may replace that
    /// data.
    baseline: Option<Value>,
    /// Set if the path refers to this process's stdout or stderr, as `/dev/stdout` does.
    stream: Option<Stream>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Html,
    Markdown,
    Json,
    /// JUnit XML. It has only the conclusion's checks.
    Junit,
}

impl ReservedFiles {
    /// Replaces each file with a notice. Call this after validating the flags, so that a typo cannot destroy
    /// a report.
    pub(crate) fn reserve(files: Vec<ReportFile>, error_status: u8) -> anyhow::Result<Self> {
        // A wrong path is such a typo, so look for one before the first write.
        for file in files.iter().filter(|file| !file.is_export && !file.is_stream()) {
            file.check_path().with_context(|| format!("cannot write {}", file.path.display()))?;
        }

        let mut reserved = Self { files, error_status, is_finalized: false };
        let why = "the run has not finished: it is still in progress, or was killed";
        let result = reserved.write_notices(&Conclusion::incomplete(None, why));
        reserved.record_error(result)?;
        Ok(reserved)
    }

    /// Writes the reports, in the order of the files. A file without a report gets only the conclusion.
    pub(crate) fn write(
        &mut self,
        conclusion: &Conclusion,
        reports: impl IntoIterator<Item = Option<String>>,
    ) -> anyhow::Result<()> {
        write(&self.files, conclusion, reports)?;
        self.is_finalized = true;
        Ok(())
    }

    /// Returns `result` unchanged. If it is an error and the reports are not written yet, records it in each
    /// file.
    pub(crate) fn record_error<T>(&mut self, result: anyhow::Result<T>) -> anyhow::Result<T> {
        if let Err(error) = &result {
            self.mark_incomplete(&format!("{error:#}"));
        }
        result
    }

    /// Records in each file why the run failed, unless the files are already final.
    fn mark_incomplete(&mut self, why: &str) {
        if !self.is_finalized {
            self.is_finalized = true;
            // Ignore write errors, which would mask the original error.
            let _ = self.write_notices(&Conclusion::incomplete(Some(self.error_status), why));
        }
    }

    /// Writes only the conclusion to each file, in place of a report.
    fn write_notices(&self, conclusion: &Conclusion) -> anyhow::Result<()> {
        // Skip streams: they hold no stale report, and their readers expect only one document.
        write(self.files.iter().filter(|file| !file.is_stream()), conclusion, iter::repeat(None))
    }
}

impl Drop for ReservedFiles {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.mark_incomplete("interrupted");
        }
    }
}

impl ReportFile {
    pub(crate) fn new(path: impl Into<PathBuf>, format: Format) -> Self {
        let path = path.into();
        let stream = if is_same_file(&path, metadata(rustix::stdio::stdout())) {
            Some(kit_output::stdout())
        } else if is_same_file(&path, metadata(rustix::stdio::stderr())) {
            Some(kit_output::stderr())
        } else {
            None
        };
        Self { path, format, gzip: None, is_export: false, baseline: None, stream }
    }

    /// Describes a `--summary-export` file or a k6 dashboard export. The latter is gzipped if it ends in
    /// `.gz`.
    pub(crate) fn export(path: PathBuf, format: Format) -> Self {
        let is_gzipped =
            format == Format::Html && path.extension().is_some_and(|extension| extension == "gz");
        Self { gzip: is_gzipped.then(Compression::default), is_export: true, ..Self::new(path, format) }
    }

    /// If this is the same file as `baseline`, keeps its content in memory, so that a notice can include it.
    pub(crate) fn preserve_if_baseline(&mut self, baseline: &Path) {
        if is_same_file(&self.path, fs::metadata(baseline)) {
            self.baseline = read_json(baseline).ok().filter(Value::is_object);
        }
    }

    /// Renders the report of a run without statistics.
    fn notice(&self, conclusion: &Conclusion) -> String {
        match (self.format, &self.baseline) {
            (Format::Html, _) => format!(
                "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>Load test</title>\n\
                 <meta name=\"viewport\" content=\"width=device-width\">\n<style>{}</style>\n{}\n</html>\n",
                super::style::sheet(),
                conclusion.html_of_all()
            ),
            (Format::Markdown, _) => format!("# Load test\n\n{}", conclusion.markdown()),
            (Format::Junit, _) => conclusion.junit(),
            (Format::Json, None) => format!("{:#}\n", json!({ "result": conclusion })),
            (Format::Json, Some(baseline)) => {
                let reason = format!("{} The figures are those of the baseline.", conclusion.reason);
                with_result(baseline.clone(), &Conclusion { reason, ..conclusion.clone() })
            }
        }
    }

    /// Whether the path is stdout, stderr, a pipe or a device.
    pub(crate) fn is_stream(&self) -> bool {
        self.stream.is_some()
            || fs::metadata(&self.path).is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
    }

    /// Checks that the file can be opened for writing. Keeps an existing file, and leaves no new one behind.
    fn check_path(&self) -> io::Result<()> {
        let is_new = !fs::exists(&self.path)?;
        File::options().append(true).create(true).open(&self.path)?;
        if is_new {
            // The path may be a symbolic link, which stays.
            fs::remove_file(fs::canonicalize(&self.path)?)?;
        }
        Ok(())
    }

    fn write(&self, text: &str) -> io::Result<()> {
        if let Some(level) = self.gzip {
            let mut encoder = GzEncoder::new(File::create(&self.path)?, level);
            encoder.write_all(text.as_bytes())?;
            encoder.try_finish()
        } else if let Some(stream) = self.stream {
            stream.print(text);
            Ok(())
        } else {
            fs::write(&self.path, text)
        }
    }
}

/// Writes every file, even if one fails. Returns the first error, except that export errors are only printed.
pub(crate) fn write<'a>(
    files: impl IntoIterator<Item = &'a ReportFile>,
    conclusion: &Conclusion,
    reports: impl IntoIterator<Item = Option<String>>,
) -> anyhow::Result<()> {
    let mut result = Ok(());
    for (file, report) in iter::zip(files, reports) {
        let keeps_baseline = file.baseline.is_some() && conclusion.verdict == Verdict::Incomplete;
        let text = match report {
            Some(report) if !keeps_baseline => report,
            _ => file.notice(conclusion),
        };

        let Err(error) = file.write(&text) else { continue };
        if file.is_export {
            errln!("cannot write the summary to {}: {error}", file.path.display());
        } else if result.is_ok() {
            result = Err(error).with_context(|| format!("cannot write {}", file.path.display()));
        }
    }
    result
}

/// Adds the conclusion to a JSON report. In a goose report, also replaces the threshold list with our checks.
/// That list only knows pass and fail, so it omits expected damage, and untested or skipped checks.
pub(crate) fn with_result(mut report: Value, conclusion: &Conclusion) -> String {
    let passed_or_failed =
        conclusion.checks.iter().filter(|check| check.verdict == Verdict::Pass || check.verdict.is_problem());
    let thresholds = passed_or_failed.map(|check| {
        let passed = check.verdict == Verdict::Pass;
        json!({
            "rule": check.rule,
            "observed": check.observed,
            "value": check.value,
            "passed": passed,
            "aborted": false
        })
    });

    if report["raw_metrics"].is_object() {
        report["raw_metrics"]["thresholds"] = thresholds.collect();
    }
    report["result"] = json!(conclusion);
    format!("{report:#}\n")
}

/// Reads a JSON report, decompressing it if its name ends in `.gz`.
pub(crate) fn read_json(path: &Path) -> anyhow::Result<Value> {
    let mut bytes = file::read(path, REPORT_BYTES_MAX)?;
    if path.extension().is_some_and(|extension| extension == "gz") {
        bytes = file::read_from(MultiGzDecoder::new(&*bytes), path, REPORT_BYTES_MAX)?;
    }
    let report = serde_json::from_str(&file::decode(&bytes, path)?);
    report.with_context(|| format!("{} is not a JSON report", path.display()))
}

/// Whether `path` refers to `file`, directly or through links.
pub(super) fn is_same_file(path: &Path, file: io::Result<Metadata>) -> bool {
    let (Ok(at_path), Ok(file)) = (fs::metadata(path), file) else { return false };
    at_path.dev() == file.dev() && at_path.ino() == file.ino()
}

fn metadata(output: BorrowedFd<'_>) -> io::Result<Metadata> {
    File::from(output.try_clone_to_owned()?).metadata()
}
