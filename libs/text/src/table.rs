//! The style of the tables that the programs print: no borders, and two spaces between the columns.

use comfy_table::{CellAlignment, Row, Table, presets::NOTHING};

/// Creates a table. Print it with [`Table::trim_fmt`].
pub fn table(header: impl Into<Row>) -> Table {
    let mut table = Table::new();
    table.load_style(NOTHING).set_header(header);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
}

/// Creates a table whose columns after the first `names` are right-aligned numbers.
pub fn table_of_numbers(header: impl Into<Row>, names: usize) -> Table {
    let mut table = table(header);
    for column in table.column_iter_mut().skip(names) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}
