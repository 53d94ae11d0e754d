//! Formats a comparison's [`Summary`] for an 80-column terminal.
//!
//! `comfy_table` has no headings that span columns, and would count color codes as text. So [`format_rows`]
//! aligns the cells itself.

use console::measure_text_width;
use textwrap::Options;

use super::{Group, Line, List, Row, Summary};
use crate::measurements::cell::Cell;
use crate::measurements::experiment_report::ExperimentReport;
use crate::measurements::traffic::Curve;
use crate::report::colors::Colors;
use crate::report::comparison::cells::NOT_RUN;
use crate::report::wrap::{WIDTH, wrap};

/// The spaces before each cell.
const GAP: usize = 2;

const UNSERVED_LABEL: &str = "    (buyers not served)";

/// A label and its right-aligned cells. A row without cells is a heading, which may span all columns.
type TextRow = (String, Vec<String>);

/// Formats the `traffic` table, the main table and the other sides' lines for an 80-column terminal.
pub(in crate::report::comparison) fn colored_summary(
    experiments: &[ExperimentReport],
    colors: Colors,
) -> String {
    let curves = experiments.iter().filter_map(|experiment| experiment.traffic.as_ref().map(Curve::text));
    let mut text: String = curves.collect();

    let summary = Summary::of(experiments);
    if !summary.groups.is_empty() {
        // The header's empty corner sets the table off from a sentence, and a screen has no row to spare.
        if !text.is_empty() {
            text += "\n";
        }
        text += &format_table(&summary, colors);
    }
    for list in &summary.lists {
        text += &format!("\n{}", format_list(list, colors));
    }
    text
}

pub(super) fn format_table(summary: &Summary, colors: Colors) -> String {
    let header_line = |line: usize| summary.columns.iter().map(|it| it.header()[line].to_owned()).collect();
    let mut text_rows = vec![(String::new(), header_line(0)), (String::new(), header_line(1))];

    for Group { heading, rows } in &summary.groups {
        text_rows.push((format!("{heading}:"), Vec::new()));
        for Row { label, damage, unserved, .. } in rows {
            let cells = damage.iter().map(|&cell| color_damage(cell, colors)).collect();
            text_rows.push((format!("  {label}"), cells));
            text_rows.extend(unserved.clone().map(|cells| (UNSERVED_LABEL.to_owned(), cells)));
        }
    }
    format_rows(&text_rows, 4)
}

fn format_list(List { heading, lines }: &List, colors: Colors) -> String {
    let strategy_width = lines.iter().map(|line| line.strategy.len()).max().unwrap_or(0);
    let mut text_rows = vec![(format!("{heading}:"), Vec::new())];
    for Line { strategy, description, damage, verdict, unserved } in lines {
        let cells = vec![damage.clone(), colors.verdict(*verdict, verdict.name())];
        text_rows.push((format!("  {strategy:strategy_width$}  {description}"), cells));
        if *unserved > 0 {
            text_rows.push((UNSERVED_LABEL.to_owned(), vec![format!("({unserved})")]));
        }
    }

    format_rows(&text_rows, strategy_width + 4)
}

/// Aligns the cells of `rows`. A label that is too long continues on the next line, after `indent` spaces.
fn format_rows(rows: &[TextRow], indent: usize) -> String {
    let mut cell_widths = Vec::new();
    let mut label_width = 0;
    for (label, cells) in rows.iter().filter(|(_, cells)| !cells.is_empty()) {
        label_width = label_width.max(measure_text_width(label));
        cell_widths.resize(cell_widths.len().max(cells.len()), 0);
        for (width, cell) in cell_widths.iter_mut().zip(cells) {
            *width = (GAP + measure_text_width(cell)).max(*width);
        }
    }
    let label_width = label_width.min(WIDTH.saturating_sub(cell_widths.iter().sum()));

    let mut text = String::new();
    for (label, cells) in rows {
        if cells.is_empty() {
            text += &wrap(label, 0);
            continue;
        }
        let indent = " ".repeat(indent);
        let label_lines = textwrap::wrap(label, Options::new(label_width).subsequent_indent(&indent));
        text += &format!("{:label_width$}", label_lines[0]);
        for (cell, &width) in cells.iter().zip(&cell_widths) {
            text += &console::pad_str(cell, width, console::Alignment::Right, None);
        }
        text += "\n";
        text.extend(label_lines[1..].iter().map(|line| format!("{line}\n")));
    }
    text
}

pub(super) fn color_damage(cell: Option<Cell>, colors: Colors) -> String {
    cell.map_or(NOT_RUN.to_owned(), |cell| colors.verdict(cell.tone(), &cell.to_string()))
}
