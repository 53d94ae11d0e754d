//! Earlier names, kept for backward compatibility.

use service_db::{Db, NewRow};

use super::{Write, write, write_statement};
use crate::WriteRule;

/// Returns whether the row was saved.
#[deprecated(since = "0.6.0", note = "use `fence::write`")]
pub async fn claim(db: &Db, name: &str, rule: WriteRule, owner: &str, row: NewRow) -> sqlx::Result<bool> {
    Ok(write(db, name, rule, owner, row).await? == Write::Saved)
}

/// The earlier name of [`write_statement`].
#[deprecated(since = "0.6.0", note = "use `fence::write_statement`")]
pub fn claim_statement(rule: WriteRule) -> &'static str {
    write_statement(rule)
}
