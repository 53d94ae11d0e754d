//! Renders a comparison as `report.json`, `report.html` and a terminal summary.

mod cells;
pub(super) mod details;
mod html;
pub(super) mod summary;
mod traffic_table;

use std::path::Path;

use anyhow::Context as _;
use serde::Serialize;

use super::colors::Colors;
use super::host_path::host_path;
use super::reserved_files::{Format, ReportFile};
use crate::explain::conclusion::Conclusion;
use crate::explain::suggested_command::SuggestedCommand;
use crate::measurements::comparison::Comparison;

/// The content of `report.json`.
#[derive(Serialize)]
struct Report<'a> {
    result: &'a Conclusion,
    #[serde(flatten)]
    comparison: &'a Comparison,
}

/// Formats the explanation, table and result. Without details, they are shortened to fit one screen if
/// possible.
pub(crate) fn terminal_summary(
    comparison: &Comparison,
    conclusion: &Conclusion,
    folder: &Path,
    shows_details: bool,
    colors: Colors,
) -> String {
    let [_, html_file] = files(folder);
    let table = summary::colored_summary(&comparison.experiments, colors);
    let footer =
        format!("Charts: {}\n{}", host_path(&html_file.path).display(), conclusion.colored_text(colors));

    let explanation = match &conclusion.explanation {
        Some(explanation) if shows_details => explanation.text(explanation.why.len(), &table, colors),
        Some(explanation) => explanation.text_above(&footer, &table, colors),
        None => table,
    };
    explanation + &footer
}

/// Returns the JSON and the HTML report file in `folder`.
pub(crate) fn files(folder: &Path) -> [ReportFile; 2] {
    let json = ReportFile::new(folder.join("report.json"), Format::Json);
    let page = ReportFile::new(folder.join("report.html"), Format::Html);
    [json, page]
}

/// Renders the contents of [`files`], in the same order.
pub(crate) fn contents(
    comparison: &Comparison,
    conclusion: &Conclusion,
    cost: &SuggestedCommand,
) -> anyhow::Result<[String; 2]> {
    let report = Report { result: conclusion, comparison };
    let json = serde_json::to_string_pretty(&report).context("cannot write the report as JSON")?;
    Ok([json, html::page(comparison, conclusion, cost)])
}

#[cfg(test)]
mod tests;
