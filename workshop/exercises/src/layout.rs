//! Fits text and tables into the learner's terminal, which can be the small panel of an editor.
//!
//! The size is read at each call, because the learner can change it at any time.

use comfy_table::{ContentArrangement, Table};
use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

/// The paragraph width in a wide terminal or a file.
pub const TEXT_WIDTH: usize = 80;
const USUAL_ROWS: usize = 24;
/// The spaces after each column of a table. Those after the last one are not printed.
const PADDING: u16 = 2;

/// Returns the rows and the columns, if the output is a terminal that knows them.
fn size() -> Option<(u16, u16)> {
    console::Term::stdout().size_checked()
}

/// Returns the terminal's height, or 24 without a terminal.
pub fn rows() -> usize {
    size().map_or(USUAL_ROWS, |(rows, _)| rows.into())
}

/// Returns the terminal's width, or [`TEXT_WIDTH`] without a terminal.
pub fn columns() -> usize {
    size().map_or(TEXT_WIDTH, |(_, columns)| columns.into())
}

/// Returns the width at which paragraphs wrap.
pub fn width() -> usize {
    columns().min(TEXT_WIDTH)
}

/// Returns whether the terminal has no rows to spare for decoration.
pub fn is_low() -> bool {
    rows() < USUAL_ROWS
}

/// Word-wraps a text to [`width`].
pub fn paragraph(text: &str) -> String {
    textwrap::fill(text, options(width()))
}

/// Wraps only the lines that are wider than the terminal. An indented line gets a hanging indent.
pub fn fit(text: &str) -> String {
    let fit_line = |line: &str| {
        if display_width(line) <= columns() {
            return line.to_owned();
        }
        let spaces = line.len() - line.trim_start_matches(' ').len();
        let indent = " ".repeat(if spaces == 0 { 0 } else { (spaces + 3).min(columns() / 2) });
        textwrap::fill(line, options(columns()).subsequent_indent(&indent))
    };
    text.replace('\t', "    ").split('\n').map(fit_line).collect::<Vec<_>>().join("\n")
}

/// Formats a table. If it is wider than the terminal, its longest cells get several lines.
pub fn table(table: &mut Table) -> String {
    let whole = table.trim_fmt();
    let Some((_, columns)) = size() else { return whole };
    if has_room_for(&whole) {
        return whole;
    }
    table
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(columns.saturating_add(PADDING))
        .trim_fmt()
}

/// Formats the steps of two buyers. Each row has a number and a cell for each buyer, and the first row has
/// their names.
///
/// A step fills only one of its two cells. So in a narrow terminal, the second column can begin inside the
/// first.
pub fn steps(rows: &[Vec<String>]) -> String {
    let widest =
        |column: usize| rows.iter().flat_map(|row| row[column].lines()).map(display_width).max().unwrap_or(0);
    let gap = usize::from(PADDING);
    let numbers = widest(0) + gap;
    let room = size().map_or(usize::MAX, |_| columns().saturating_sub(numbers + widest(2)));
    let first = (widest(1) + gap).min(room).max(display_width(&rows[0][1]) + gap);
    let mut lines = Vec::new();
    for row in rows {
        for at in 0..row[1].lines().count().max(row[2].lines().count()) {
            let line_of = |column: usize| row[column].lines().nth(at).unwrap_or_default();
            let number = line_of(0);
            let left = line_of(1);
            let right = line_of(2);
            lines.push(format!("{number:numbers$}{left:first$}{right}").trim_end().to_owned());
        }
    }
    lines.join("\n")
}

/// Returns whether the terminal is wide enough for each line. A file or a pipe always is.
pub fn has_room_for(text: &str) -> bool {
    size().is_none_or(|(_, columns)| text.lines().all(|line| display_width(line) <= columns.into()))
}

fn options<'a>(width: usize) -> Options<'a> {
    // Do not split file names and flags at their hyphens.
    Options::new(width).word_splitter(WordSplitter::NoHyphenation)
}
