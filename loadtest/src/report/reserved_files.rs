//! [`ReservedFiles`]: the report files of a run, from its start to its end.
//!
//! A run that fails or is killed must not leave the report of the previous run, which CI would publish as
//! new. So a run first *reserves* each file: it writes a dated notice that there is no result yet. At its
//! end, the report or the error replaces the notice. Files are written in place, so a symbolic link stays a
//! link.

use std::fs::{self, File, Metadata};
use std::io::{self, BufReader, Read, Write as _};
use std::iter;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use kit_output::{Stream, errln};
use serde_json::{Value, json};

use crate::evaluation::conclusion::{Conclusion, State};

/// The files of a run in progress. If it is dropped before they are written, they say that the run was
/// interrupted.
pub(crate) struct ReservedFiles {
    files: Vec<ReportFile>,
    /// The exit status after an error.
    failed: u8,
    is_settled: bool,
}

/// A path that gets a report.
#[derive(Clone)]
pub(crate) struct ReportFile {
    pub(crate) path: PathBuf,
    pub(crate) format: Format,
    pub(crate) gzip: Option<Compression>,
    /// For the exports of k6: the exit status stays the same if the file cannot be written.
    is_export: bool,
    /// The present content, if the run also reads this file as its baseline. Only a complete run replaces
    /// these figures.
    baseline: Option<Value>,
    /// The output of this process that the path names, as `/dev/stdout` does.
    stream: Option<Stream>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Html,
    Markdown,
    Json,
}

impl ReservedFiles {
    /// Replaces each file with a notice. Call it after the flags are checked: a typing error must not destroy
    /// a report.
    pub(crate) fn reserve(files: Vec<ReportFile>, failed: u8) -> anyhow::Result<Self> {
        let mut reserved = Self { files, failed, is_settled: false };
        let why = "the run has not finished: it is still in progress, or was killed";
        let begun = reserved.write_notices(&Conclusion::incomplete(None, why));
        reserved.settle_error(begun)?;
        Ok(reserved)
    }

    /// Writes the reports, in the order of the files. A file without a report gets only the conclusion.
    pub(crate) fn write(
        &mut self,
        conclusion: &Conclusion,
        reports: impl IntoIterator<Item = Option<String>>,
    ) -> anyhow::Result<()> {
        write(&self.files, conclusion, reports)?;
        self.is_settled = true;
        Ok(())
    }

    /// Passes the result of the run on. If it is an error and no reports are written, the files get this
    /// error.
    pub(crate) fn settle_error<T>(&mut self, result: anyhow::Result<T>) -> anyhow::Result<T> {
        if let Err(error) = &result {
            self.give_up(&format!("{error:#}"));
        }
        result
    }

    fn give_up(&mut self, why: &str) {
        if !self.is_settled {
            self.is_settled = true;
            // The first error is the one to report.
            let _ = self.write_notices(&Conclusion::incomplete(Some(self.failed), why));
        }
    }

    fn write_notices(&self, conclusion: &Conclusion) -> anyhow::Result<()> {
        // A stream keeps no old report, and its reader expects only one.
        write(self.files.iter().filter(|file| !file.is_stream()), conclusion, iter::repeat(None))
    }
}

impl Drop for ReservedFiles {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.give_up("interrupted");
        }
    }
}

impl ReportFile {
    pub(crate) fn new(path: impl Into<PathBuf>, format: Format) -> Self {
        let path = path.into();
        let stream = if is_same(&path, metadata(rustix::stdio::stdout())) {
            Some(kit_output::stdout())
        } else if is_same(&path, metadata(rustix::stdio::stderr())) {
            Some(kit_output::stderr())
        } else {
            None
        };
        Self { path, format, gzip: None, is_export: false, baseline: None, stream }
    }

    /// Returns the file of `--summary-export`, or the page of k6's dashboard, which `.gz` packs.
    pub(crate) fn export(path: PathBuf, format: Format) -> Self {
        let is_packed = format == Format::Html && path.extension().is_some_and(|end| end == "gz");
        Self { gzip: is_packed.then(Compression::default), is_export: true, ..Self::new(path, format) }
    }

    /// Keeps the figures of this file, if the run reads it as its baseline.
    pub(crate) fn keep_if_it_is(&mut self, baseline: &Path) {
        if is_same(&self.path, fs::metadata(baseline)) {
            self.baseline = read_json(baseline).ok().filter(Value::is_object);
        }
    }

    /// Returns the whole report of a run that has no figures.
    fn notice(&self, conclusion: &Conclusion) -> String {
        match (self.format, &self.baseline) {
            (Format::Html, _) => format!(
                "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>Load test</title>\n\
                 <meta name=\"viewport\" content=\"width=device-width\">\n<style>{}</style>\n{}\n</html>\n",
                super::style::sheet(),
                conclusion.html_of_all()
            ),
            (Format::Markdown, _) => format!("# Load test\n\n{}", conclusion.markdown()),
            (Format::Json, None) => format!("{:#}\n", json!({ "result": conclusion })),
            (Format::Json, Some(baseline)) => {
                let reason = format!("{} The figures are those of the baseline.", conclusion.reason);
                with_result(baseline.clone(), &Conclusion { reason, ..conclusion.clone() })
            }
        }
    }

    /// Whether the path is an output, a pipe or a device.
    pub(crate) fn is_stream(&self) -> bool {
        self.stream.is_some() || fs::metadata(&self.path).is_ok_and(|it| !it.is_file() && !it.is_dir())
    }

    fn write(&self, text: &str) -> io::Result<()> {
        match (self.gzip, self.stream) {
            (Some(level), _) => {
                let mut packed = GzEncoder::new(File::create(&self.path)?, level);
                packed.write_all(text.as_bytes())?;
                packed.try_finish()
            }
            (None, Some(stream)) => {
                stream.print(text);
                Ok(())
            }
            (None, None) => fs::write(&self.path, text),
        }
    }
}

/// Writes each file, also after one has failed. Returns the first error.
pub(crate) fn write<'a>(
    files: impl IntoIterator<Item = &'a ReportFile>,
    conclusion: &Conclusion,
    reports: impl IntoIterator<Item = Option<String>>,
) -> anyhow::Result<()> {
    let mut result = Ok(());
    for (file, report) in iter::zip(files, reports) {
        let keeps_baseline = file.baseline.is_some() && conclusion.verdict == State::Incomplete;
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

/// Adds the conclusion to a JSON report. In a report of goose, its own list gets the checks that have passed
/// or not passed.
pub(crate) fn with_result(mut figures: Value, conclusion: &Conclusion) -> String {
    let judged = conclusion.checks.iter().filter(|it| it.verdict == State::Pass || it.verdict.is_problem());
    let thresholds = judged.map(|it| {
        let passed = it.verdict == State::Pass;
        json!({
            "rule": it.rule,
            "observed": it.observed,
            "value": it.value,
            "passed": passed,
            "aborted": false
        })
    });
    if figures["raw_metrics"].is_object() {
        figures["raw_metrics"]["thresholds"] = thresholds.collect();
    }
    figures["result"] = json!(conclusion);
    format!("{figures:#}\n")
}

/// Reads a JSON report, which is packed if its name ends with `.gz`.
pub(crate) fn read_json(path: &Path) -> io::Result<Value> {
    let file = File::open(path)?;
    let is_packed = path.extension().is_some_and(|end| end == "gz");
    let reader: Box<dyn Read> = if is_packed { Box::new(MultiGzDecoder::new(file)) } else { Box::new(file) };
    Ok(serde_json::from_reader(BufReader::new(reader))?)
}

/// Whether a path leads to this file, also through links.
fn is_same(path: &Path, file: io::Result<Metadata>) -> bool {
    let (Ok(at_path), Ok(file)) = (fs::metadata(path), file) else { return false };
    at_path.dev() == file.dev() && at_path.ino() == file.ino()
}

fn metadata(output: BorrowedFd<'_>) -> io::Result<Metadata> {
    File::from(output.try_clone_to_owned()?).metadata()
}
