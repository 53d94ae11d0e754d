//! Renders the table of `loadtest sale --strategies` for the terminal, and as Markdown, HTML and JSON.

use askama::Template;
use serde_json::json;

use super::charts::bars::Chart;
use super::colors::Colors;
use super::markdown::{self, escape};
use super::reserved_files::{Format, ReportFile, with_result};
use super::style::{class_of, sheet};
use super::wrap::WIDTH;
use crate::explain::conclusion::Conclusion;
use crate::measurements::cell::range;
use crate::measurements::costs::{Cost, Costs};
use crate::measurements::stats::time;

const HEADERS: [&str; 7] =
    ["strategy", "protection", "oversold", "median ms\nto a ticket", "p99 (range)", "not\nserved", "verdict"];

#[derive(Template)]
#[template(path = "costs.html")]
struct Page<'a> {
    costs: &'a Costs,
    conclusion: &'a Conclusion,
}

impl Costs {
    /// Formats the caption, the table and its sentences.
    pub(crate) fn text(&self, conclusion: &Conclusion) -> String {
        let format_table = |has_summaries: bool| {
            let keep = |(column, _): &(usize, String)| *column != 1 || has_summaries;
            let columns =
                |cells: [String; 7]| cells.into_iter().enumerate().filter(keep).map(|(_, cell)| cell);
            let headers = HEADERS.map(super::comparison::details::two_lines);
            let mut table = service_kit::table_of_numbers(columns(headers), 1 + usize::from(has_summaries));
            table.add_rows(self.strategies.iter().map(|cost| columns(cost.cells())));
            table.trim_fmt() + "\n"
        };
        let full = format_table(true);
        let table =
            if full.lines().all(|line| line.chars().count() <= WIDTH) { full } else { format_table(false) };
        let text =
            conclusion.explanation.as_ref().map(|it| it.text(it.why.len(), &table, Colors::of_stdout()));
        text.unwrap_or(table)
    }

    /// Renders one report for each of the `files`.
    pub(crate) fn render(&self, files: &[ReportFile], conclusion: &Conclusion) -> Vec<Option<String>> {
        let contents = files.iter().map(|file| match file.format {
            Format::Html => Page { costs: self, conclusion }.to_string(),
            Format::Markdown => self.markdown(conclusion),
            Format::Json => with_result(json!(self), conclusion),
            Format::Junit => conclusion.junit(),
        });
        contents.map(Some).collect()
    }

    fn markdown(&self, conclusion: &Conclusion) -> String {
        let rows: Vec<_> =
            self.strategies.iter().map(|cost| cost.cells().map(|it| escape(&it)).into()).collect();
        let headers = HEADERS.map(escape);
        let table = markdown::table(&headers.each_ref().map(String::as_str), 2..6, &rows);

        let mut paragraphs = vec![table.trim_end().to_owned()];
        if let Some(explanation) = &conclusion.explanation {
            paragraphs.insert(0, escape(&explanation.happened));
            paragraphs.push(escape(&[&explanation.warnings[..], &explanation.why].concat().join(" ")));
        }
        paragraphs.extend([markdown::code(&self.command).trim_end().to_owned(), escape(&self.settings)]);
        paragraphs.push(Conclusion { explanation: None, ..conclusion.clone() }.markdown());
        paragraphs.join("\n\n")
    }
}

impl Cost {
    /// Returns this strategy's row, under [`HEADERS`].
    fn cells(&self) -> [String; 7] {
        let oversold: Option<Vec<_>> = self.rounds.iter().map(|round| round.oversold).collect();
        let has_run = !self.rounds.is_empty();
        let or_dash = |cell: Option<String>| cell.filter(|_| has_run).unwrap_or_else(|| "–".to_owned());
        let p99s = self.times().map(|ms| ms.p99);
        let [low, high] = [p99s.clone().fold(f64::INFINITY, f64::min), p99s.fold(0.0, f64::max)].map(time);
        [
            self.strategy.to_string(),
            self.strategy.summary().to_owned(),
            or_dash(Some(oversold.map_or("?".to_owned(), |counts| range(counts).to_string()))),
            or_dash(self.ticket_ms.map(|ms| time(ms.p50))),
            or_dash(self.ticket_ms.map(|ms| format!("{} ({low}–{high})", time(ms.p99)))),
            or_dash(Some(self.unserved.to_string())),
            self.verdict.name().to_owned(),
        ]
    }
}
