//! The style of the tables that the programs print: no borders, and two spaces between the columns.

use comfy_table::{CellAlignment, Row, Table, presets::NOTHING};

/// The spaces to the right of each column.
const COLUMN_GAP: u16 = 2;

/// Creates a table. Print it with [`Table::trim_fmt`].
pub fn table(header: impl Into<Row>) -> Table {
    let mut table = Table::new();
    table.load_style(NOTHING).set_header(header);
    for column in table.column_iter_mut() {
        column.set_padding((0, COLUMN_GAP));
    }
    table
}

/// Creates a table with `text_columns` left-aligned columns, followed by right-aligned ones for numbers.
pub fn table_of_numbers(header: impl Into<Row>, text_columns: usize) -> Table {
    let mut table = table(header);
    for column in table.column_iter_mut().skip(text_columns) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}
