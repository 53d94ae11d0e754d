//! Earlier names, for programs that use this crate as a library.

use service_db::{Db, NewRow};

use super::{Write, write};
use crate::WriteRule;

/// The earlier form of [`write()`]. Returns whether the row was saved.
pub async fn claim(db: &Db, name: &str, rule: WriteRule, owner: &str, row: NewRow) -> sqlx::Result<bool> {
    Ok(write(db, name, rule, owner, row).await? == Write::Saved)
}

/// The earlier name of `write_statement`.
pub use super::write_statement as claim_statement;
