//! Markdown's tables and escapes.

use std::ops::Range;

/// Renders a titled section with a [`table`], or nothing if there are no rows.
pub(super) fn section(title: &str, headers: &[&str], numbers: Range<usize>, rows: &[Vec<String>]) -> String {
    if rows.is_empty() { String::new() } else { format!("\n## {title}\n\n{}", table(headers, numbers, rows)) }
}

/// Renders a table whose cells are Markdown. The columns in the range `numbers` are right-aligned.
pub(super) fn table(headers: &[&str], numbers: Range<usize>, rows: &[Vec<String>]) -> String {
    let alignments = (0..headers.len()).map(|column| if numbers.contains(&column) { "---:" } else { "---" });
    let head = [headers.join(" | "), alignments.collect::<Vec<_>>().join(" | ")];
    let lines = head.into_iter().chain(rows.iter().map(|cells| cells.join(" | ")));
    lines.map(|line| format!("| {line} |\n")).collect()
}

/// Renders text as an indented code block, which needs no escapes.
pub(super) fn code(text: &str) -> String {
    text.lines().map(|line| format!("    {line}").trim_end().to_owned() + "\n").collect()
}

/// Escapes characters that would end a Markdown table cell or be read as markup.
pub(super) fn escape(text: &str) -> String {
    let escaped = |c| match c {
        '\n' | '\r' => " ".to_owned(),
        '\\' | '<' | '>' | '|' | '`' | '*' | '_' | '[' | ']' | '&' | '~' | '$' => format!("\\{c}"),
        c => c.to_string(),
    };
    text.chars().map(escaped).collect()
}
