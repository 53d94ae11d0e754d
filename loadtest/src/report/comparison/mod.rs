//! Writes `report.json` and `report.html`, and the ending for the terminal.

mod cells;
pub(super) mod details;
mod html;
pub(super) mod summary;
mod traffic_table;

use std::path::Path;

use anyhow::Context as _;
use kit_output::errln;
use serde::Serialize;

use super::colors::Colors;
use super::host_path::host_path;
use super::reserved_files::{self, Format, ReportFile};
use crate::cli::Typed;
use crate::evaluation::conclusion::Conclusion;
use crate::measurements::comparison::Comparison;

/// The content of `report.json`.
#[derive(Serialize)]
struct Report<'a> {
    result: &'a Conclusion,
    #[serde(flatten)]
    comparison: &'a Comparison,
}

/// Writes both files of a comparison without thresholds, and names them on the standard error.
pub fn write(comparison: &Comparison, folder: &Path) -> anyhow::Result<()> {
    let files = files(folder);
    let conclusion = comparison.conclude(None, &Typed::default().line_of("compare").with_reports_in(folder));
    reserved_files::write(&files, &conclusion, contents(comparison, &conclusion)?.map(Some))?;
    for file in &files {
        errln!("wrote {}", host_path(&file.path).display());
    }
    Ok(())
}

/// Returns the story, the table and the result. Without the details, they fit on one screen.
pub(crate) fn ending(
    comparison: &Comparison,
    result: &Conclusion,
    folder: &Path,
    has_details: bool,
    colors: Colors,
) -> String {
    let [_, page] = files(folder);
    let table = summary::colored_summary(&comparison.experiments, colors);
    let rest = format!("Charts: {}\n{}", host_path(&page.path).display(), result.colored_text(colors));
    let story = match &result.story {
        Some(story) if has_details => story.text(story.why.len(), &table, colors),
        Some(story) => story.text_above(&rest, &table, colors),
        None => table,
    };
    story + &rest
}

/// Returns the JSON file and the page.
pub(crate) fn files(folder: &Path) -> [ReportFile; 2] {
    let json = ReportFile::new(folder.join("report.json"), Format::Json);
    let page = ReportFile::new(folder.join("report.html"), Format::Html);
    [json, page]
}

/// Returns what the [`files`] contain.
pub(crate) fn contents(comparison: &Comparison, result: &Conclusion) -> anyhow::Result<[String; 2]> {
    let json = serde_json::to_string_pretty(&Report { result, comparison });
    Ok([json.context("cannot write the report as JSON")?, html::page(comparison, result)])
}

#[cfg(test)]
mod tests;
