//! Formats a lab's tables, durations and paragraphs for the terminal.

use std::time::Duration;

use exercises::layout;
pub(crate) use exercises::layout::paragraph;

/// Formats a table whose first row is the header.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    let mut table = kit_text::table(rows[0].clone());
    indent(layout::table(table.add_rows(&rows[1..])))
}

/// Indents a table, if the terminal has room for that.
pub(crate) fn indent(table: String) -> String {
    let indented = textwrap::indent(&table, "  ");
    if layout::has_room_for(&indented) { indented } else { table }
}

/// Formats a duration as `2.4 s`, `24 ms` or `0.3 ms`.
pub(crate) fn format_duration(duration: Duration) -> String {
    match duration.as_millis() {
        0..10 => format!("{:.1} ms", duration.as_secs_f64() * 1000.0),
        ms @ 10..1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", duration.as_secs_f64()),
    }
}

/// Word-wraps a text, with a hanging indent for list items.
pub(crate) fn wrap(text: &str) -> String {
    text.lines().map(wrap_line).collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str) -> String {
    let is_numbered = line.split_once(". ").is_some_and(|(number, _)| number.parse::<u8>().is_ok());
    let indent = if is_numbered {
        "   "
    } else if line.starts_with("- ") {
        "  "
    } else {
        return paragraph(line);
    };
    textwrap::fill(line, textwrap::Options::new(layout::width()).subsequent_indent(indent))
}
