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
use super::wrap::wrap;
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

/// Formats the explanation with its table, and the line that names the report. Without details, they are
/// shortened to fit one screen with the result, if possible.
pub(crate) fn terminal_summary(
    comparison: &Comparison,
    conclusion: &Conclusion,
    folder: &Path,
    shows_details: bool,
    colors: Colors,
) -> [String; 2] {
    let [_, html_file] = files(folder);
    let table = summary::colored_summary(&comparison.experiments, colors);
    let footer = format!("Charts: {}\n", host_path(&html_file.path).display());

    let summary = match &conclusion.explanation {
        Some(explanation) if shows_details => {
            let Comparison { version, machine, conditions, settings, .. } = comparison;
            let text = explanation.text(explanation.why.len(), &table, colors);
            format!(
                "{}{}\n{text}",
                wrap(&format!("Version {version}, {machine}. {}", conditions.profiles), 0),
                wrap(settings, 0)
            )
        }
        Some(explanation) => {
            explanation.text_above(&format!("{footer}{}", conclusion.text()), &table, colors)
        }
        None => table,
    };
    [summary, footer]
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
