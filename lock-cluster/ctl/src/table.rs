//! The tables that `lockctl` prints. Any client can choose lock names and labels, so cells are escaped before
//! they reach the terminal.

use std::fmt;

/// A text table with aligned columns and an uppercase header.
pub(crate) struct Table(comfy_table::Table);

impl Table {
    /// Creates a table with one column per word of `header`.
    pub(crate) fn new(header: &str) -> Self {
        Self(kit_text::table(header.split_whitespace().map(str::to_uppercase)))
    }

    /// Appends a row, with control characters escaped.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.0.add_row(cells.into_iter().map(|cell| printable(&cell)));
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.0.trim_fmt())
    }
}

/// Escapes control characters.
pub(crate) fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Formats an optional cell, with a dash for `None`.
pub(crate) fn or_dash(value: Option<impl fmt::Display>) -> String {
    match value {
        Some(value) => value.to_string(),
        None => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_control_characters_are_shown() {
        let mut table = Table::new("name holder");
        table.row(["event/1".to_owned(), "a".to_owned()]);
        table.row(["x\n\u{1b}[2J".to_owned(), String::new()]);

        let lines: Vec<String> = table.to_string().lines().map(str::to_owned).collect();
        assert_eq!(lines, ["NAME          HOLDER", "event/1       a", r"x\n\u{1b}[2J"]);
    }
}
