//! Formats what a lab prints.

use std::time::Duration;

use exercises::layout;
pub(crate) use exercises::layout::paragraph;

/// Formats a table whose first row is the header.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    indent(layout::table(service_kit::table(rows[0].clone()).add_rows(&rows[1..])))
}

/// Indents a table, if the terminal has room for that.
pub(crate) fn indent(table: String) -> String {
    let indented = textwrap::indent(&table, "  ");
    if layout::has_room_for(&indented) { indented } else { table }
}

/// Formats a duration as `2.4 s`, `24 ms` or `0.3 ms`.
pub(crate) fn time(time: Duration) -> String {
    match time.as_millis() {
        0..10 => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
        ms @ 10..1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}

/// Word-wraps a text, with a hanging indent for list items.
pub(crate) fn wrap(text: &str) -> String {
    let wrap_line = |line: &str| {
        let indent = match line.split_once(". ") {
            Some((number, _)) if number.parse::<u8>().is_ok() => "   ",
            _ if line.starts_with("- ") => "  ",
            _ => return paragraph(line),
        };
        textwrap::fill(line, textwrap::Options::new(layout::width()).subsequent_indent(indent))
    };
    text.lines().map(wrap_line).collect::<Vec<_>>().join("\n")
}
