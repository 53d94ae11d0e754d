//! [`Checked`]: reads rows that may be corrupt.
//!
//! A query normally fails as a whole if one value cannot be decoded. The audit, which cross-checks the
//! services' databases, must report such a row and still read the others.

use std::fmt;

use sqlx::{ColumnIndex, Decode, FromRow, Row, Type};

/// A decoded row, or why decoding failed. The query's first column must be the id that identifies the row in
/// reports.
#[derive(Debug)]
pub struct Checked<T>(pub Result<T, Unreadable>);

/// A row with a value that cannot be decoded.
#[derive(Debug)]
pub struct Unreadable {
    id: String,
    /// The name of the column that cannot be decoded.
    column: String,
}

impl<T> Checked<T> {
    /// Returns the row, or adds a sentence about it to `conflicts`.
    pub fn or_note(self, table: &str, conflicts: &mut Vec<String>) -> Option<T> {
        match self.0 {
            Ok(row) => Some(row),
            Err(unreadable) => {
                conflicts.push(format!("{unreadable} in the table {table}"));
                None
            }
        }
    }
}

impl<'r, R: Row, T: FromRow<'r, R>> FromRow<'r, R> for Checked<T>
where
    usize: ColumnIndex<R>,
    String: Decode<'r, R::Database> + Type<R::Database>,
{
    fn from_row(row: &'r R) -> sqlx::Result<Self> {
        match T::from_row(row) {
            Ok(decoded) => Ok(Self(Ok(decoded))),
            // Omit the value itself, which may be a secret.
            Err(sqlx::Error::ColumnDecode { index, source }) => {
                let column = match source.downcast::<sqlx::Error>().map(|inner| *inner) {
                    // A whole-row conversion names the column in a nested error.
                    Ok(sqlx::Error::ColumnDecode { index, .. }) => index,
                    _ => index,
                };
                let unreadable = Unreadable { id: row.try_get(0)?, column: column.replace('"', "") };
                Ok(Self(Err(unreadable)))
            }
            Err(error) => Err(error),
        }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has no valid {}", self.id, self.column)
    }
}
