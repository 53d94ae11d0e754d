//! Fits text and tables into the learner's terminal, which can be the small panel of an editor.
//!
//! The size is read at each call, because the learner can change it at any time.

use comfy_table::{ContentArrangement, Table};
use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

/// The paragraph width in a wide terminal or a file.
pub const TEXT_WIDTH: usize = 80;
/// The height of a standard terminal.
const STANDARD_ROWS: usize = 24;
/// The spaces after each column of a table. Those after the last one are not printed.
const PADDING: u16 = 2;
/// How much further the continuation of an indented line is indented.
const HANGING_INDENT: usize = 3;

/// Returns the terminal's size as `(rows, columns)`, if standard output is a terminal that reports it.
fn terminal_size() -> Option<(u16, u16)> {
    console::Term::stdout().size_checked()
}

/// Returns the terminal's height, or 24 without a terminal.
pub fn rows() -> usize {
    terminal_size().map_or(STANDARD_ROWS, |(rows, _)| rows.into())
}

/// Returns the terminal's width, or [`TEXT_WIDTH`] without a terminal.
pub fn columns() -> usize {
    terminal_size().map_or(TEXT_WIDTH, |(_, columns)| columns.into())
}

/// Returns the width at which paragraphs wrap.
pub fn width() -> usize {
    columns().min(TEXT_WIDTH)
}

/// Returns whether the terminal has fewer than 24 rows, and so none to spare for decoration.
pub fn is_low() -> bool {
    rows() < STANDARD_ROWS
}

/// Word-wraps a text to [`width`].
pub fn paragraph(text: &str) -> String {
    textwrap::fill(text, wrap_options(width()))
}

/// Wraps only the lines that are wider than the terminal. An indented line gets a hanging indent.
pub fn fit(text: &str) -> String {
    text.replace('\t', "    ").split('\n').map(fit_line).collect::<Vec<_>>().join("\n")
}

fn fit_line(line: &str) -> String {
    if display_width(line) <= columns() {
        return line.to_owned();
    }
    let leading_spaces = line.len() - line.trim_start_matches(' ').len();
    let indent_width =
        if leading_spaces == 0 { 0 } else { (leading_spaces + HANGING_INDENT).min(columns() / 2) };
    let indent = " ".repeat(indent_width);
    textwrap::fill(line, wrap_options(columns()).subsequent_indent(&indent))
}

/// Formats a table. If it is wider than the terminal, its longest cells wrap.
pub fn table(table: &mut Table) -> String {
    let unwrapped = table.trim_fmt();
    let Some((_, columns)) = terminal_size() else { return unwrapped };
    if has_room_for(&unwrapped) {
        return unwrapped;
    }
    table
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(columns.saturating_add(PADDING))
        .trim_fmt()
}

/// Formats the steps of two buyers. Each row has a number and a cell for each buyer, and the first row has
/// their names.
///
/// A step fills only one of its two cells. So in a narrow terminal, the two columns may overlap.
pub fn steps(rows: &[Vec<String>]) -> String {
    const NUMBER: usize = 0;
    const LEFT: usize = 1;
    const RIGHT: usize = 2;

    let column_width =
        |column: usize| rows.iter().flat_map(|row| row[column].lines()).map(display_width).max().unwrap_or(0);
    let gap = usize::from(PADDING);
    let number_width = column_width(NUMBER) + gap;

    // The left column shrinks so that the right one fits, but never below the width of its header.
    let left_width_max = match terminal_size() {
        Some(_) => columns().saturating_sub(number_width + column_width(RIGHT)),
        None => usize::MAX,
    };
    let left_width_min = display_width(&rows[0][LEFT]) + gap;
    let left_width = (column_width(LEFT) + gap).min(left_width_max).max(left_width_min);

    let mut lines = Vec::new();
    for row in rows {
        let height = row[LEFT].lines().count().max(row[RIGHT].lines().count());
        for line_index in 0..height {
            let line_of = |column: usize| row[column].lines().nth(line_index).unwrap_or_default();
            let number = line_of(NUMBER);
            let left = line_of(LEFT);
            let right = line_of(RIGHT);
            let line = format!("{number:number_width$}{left:left_width$}{right}");
            lines.push(line.trim_end().to_owned());
        }
    }
    lines.join("\n")
}

/// Returns whether the terminal is wide enough for each line. A file or a pipe always is.
pub fn has_room_for(text: &str) -> bool {
    terminal_size().is_none_or(|(_, columns)| text.lines().all(|line| display_width(line) <= columns.into()))
}

fn wrap_options<'a>(width: usize) -> Options<'a> {
    // Do not split file names and flags at their hyphens.
    Options::new(width).word_splitter(WordSplitter::NoHyphenation)
}
