//! Renders the table of `loadtest sale --strategies` for the terminal, and as Markdown, HTML and JSON.

use askama::Template;
use serde_json::json;

use super::charts::bars::Chart;
use super::colors::Colors;
use super::comparison::details::two_lines;
use super::markdown::{self, escape};
use super::reserved_files::{Format, ReportFile, with_result};
use super::style::{class_of, sheet};
use super::wrap::WIDTH;
use crate::explain::conclusion::Conclusion;
use crate::measurements::cell::range;
use crate::measurements::costs::{Cost, Costs};
use crate::measurements::stats::time;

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
            let headers = self.headers().map(|header| two_lines(&header));
            let mut table = kit_text::table_of_numbers(columns(headers), 1 + usize::from(has_summaries));
            table.add_rows(self.strategies.iter().map(|cost| columns(self.cells(cost))));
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
            self.strategies.iter().map(|cost| self.cells(cost).map(|it| escape(&it)).into()).collect();
        let headers = self.headers().map(|header| escape(&header));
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

    fn headers(&self) -> [String; 7] {
        let tail = format!("{} (range)", self.tail().0);
        ["strategy", "protection", "oversold", "median ms\nto a ticket", &tail, "not\nserved", "verdict"]
            .map(str::to_owned)
    }

    /// Returns a strategy's row.
    fn cells(&self, cost: &Cost) -> [String; 7] {
        let oversold: Option<Vec<_>> = cost.rounds.iter().map(|round| round.oversold).collect();
        let has_run = !cost.rounds.is_empty();
        let or_dash = |cell: Option<String>| cell.filter(|_| has_run).unwrap_or_else(|| "–".to_owned());
        let (_, tail) = self.tail();
        let tails = cost.times().map(tail);
        let [low, high] = [tails.clone().fold(f64::INFINITY, f64::min), tails.fold(0.0, f64::max)].map(time);
        [
            cost.strategy.to_string(),
            cost.strategy.summary().to_owned(),
            or_dash(Some(oversold.map_or("?".to_owned(), |counts| range(counts).to_string()))),
            or_dash(cost.ticket_ms.map(|ms| time(ms.p50))),
            or_dash(cost.ticket_ms.map(|ms| format!("{} ({low}–{high})", time(tail(ms))))),
            or_dash(Some(cost.unserved.to_string())),
            cost.verdict.name().to_owned(),
        ]
    }
}
