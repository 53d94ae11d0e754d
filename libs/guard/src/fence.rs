//! The fenced read and write that let checkout create only one purchase per idempotency key, and billing one
//! payment per id.
//!
//! Inventory stores its fencing token in the row of the event. A new purchase or payment has no row yet, so
//! both services have a table `fence(name, token, owner)`. `token` is the highest fencing token of any
//! reader, and `owner` is the id of the purchase or payment that was created under the name. A unique index
//! alone would prevent duplicates, but would hide the lock's effect. So only the strategy `unique` relies on
//! one.
//!
//! The strategy `raft` uses the token as follows; the statements below show what the others do. A holder
//! [`read`]s the owner and stores its token in the same statement. From then on, the [`write()`] of each
//! earlier holder is rejected. So a paused holder either wrote before that read, which the new holder sees,
//! or never writes. Decision 0024 has the alternatives.
//!
//! A row without an owner can be deleted at any time. The fenced write of a holder that has already read it
//! is then rejected, and the holder reads again.

use service_db::{ConditionalWrite, Db, NewRow, with_reader, with_writer};
use ticketing_types::log_purchase;

use crate::{Entry, WriteRule};

/// The read, which also stores the token and commits it. If the token were stored only with the
/// write, a paused holder could write between the read and the write of its successor, and both
/// would charge.
const RAISE_AND_READ: &str = "
    insert into fence (name, token) values ($1, $2)
    on conflict (name) do update set token = case when $2 > fence.token then $2 else fence.token end
    returning token, owner";

/// `raft`: no later holder has read the name, so what this holder has read is still true. It does
/// not check `owner is null`, on purpose. That check alone would prevent a duplicate, as in `unique`,
/// and no experiment could then show what the lock and its token do.
const WRITE_FENCED: &str = "
    update fence set owner = $owner
    where name = $name and token = $token";

/// `none`, `process`, `raft-unfenced`: trusts the read, and checks nothing.
const WRITE_UNCHECKED: &str = "
    insert into fence (name, token, owner) values ($name, 0, $owner)
    on conflict (name) do update set owner = $owner";

/// `unique`: the database decides, without a lock and without a read. It sets the token to 0, which no grant
/// has. So [`WRITE_FENCED`] then rejects a `raft` request that read "no owner" earlier.
const WRITE_IF_FREE: &str = "
    insert into fence (name, token, owner) values ($name, 0, $owner)
    on conflict (name) do update set owner = $owner, token = 0
    where fence.owner is null";

/// The result of [`write()`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Write {
    Saved,
    /// Nothing was written: this request has lost its lock, or another request was first.
    Rejected,
}

/// Returns the id of what was created under `name`, and stores the token. Under `raft`, earlier holders of
/// the lock cannot write after this. A strategy without a token stores 0, which fences out no holder.
///
/// `unique` skips the read and gets `None`: its write detects a duplicate.
pub async fn read(db: &Db, name: &str, entry: &mut Entry) -> sqlx::Result<Option<String>> {
    if entry.rule == WriteRule::Conditional {
        return Ok(None);
    }

    let token = entry.fencing_token().unwrap_or(0).cast_signed();
    let (highest_token, owner): (i64, Option<String>) =
        with_writer!(db, c => sqlx::query_as(RAISE_AND_READ).bind(name).bind(token).fetch_one(c).await)?;
    if owner.is_none() {
        // If the stored token is higher, the write will be rejected. The next lock must get a higher one.
        entry.learn_token(highest_token);
    }
    Ok(owner)
}

/// Makes `owner` the owner of `name` and inserts its row, in one transaction. `rule` says what is
/// checked first.
pub async fn write(db: &Db, name: &str, rule: WriteRule, owner: &str, row: NewRow) -> sqlx::Result<Write> {
    let was_saved = ConditionalWrite::new(write_statement(rule))
        .bind("name", name)
        .bind("owner", owner)
        .bind("token", rule.fencing_token())
        .then_insert([row])
        .commit(db)
        .await?;
    Ok(if was_saved { Write::Saved } else { Write::Rejected })
}

/// After a [`Write::Rejected`], warns if the row shows a later lock holder. A valid holder's write is also
/// rejected if its unused row was deleted, or a request without a lock wrote first.
pub async fn log_if_stale(db: &Db, name: &str, rule: WriteRule, buyer: Option<&str>) {
    if let Some(token) = rule.fencing_token()
        && let Ok((newer_token, _owner)) = show(db, name).await
        && newer_token > token
    {
        log_purchase!(WARN; buyer, reason = "old-token", token, newer_token, "stale write rejected");
    }
}

/// Returns the SQL that [`write()`] runs for `rule`.
pub fn write_statement(rule: WriteRule) -> &'static str {
    match rule {
        WriteRule::Fenced(_) => WRITE_FENCED,
        WriteRule::Plain => WRITE_UNCHECKED,
        // Only inventory compares versions. Here that rule falls back to the statement that is safe without a
        // lock.
        WriteRule::Conditional | WriteRule::CompareVersion => WRITE_IF_FREE,
    }
}

/// Returns the token and the owner of `name` without changing them: 0 and `None` if it has no row yet.
pub async fn show(db: &Db, name: &str) -> sqlx::Result<(i64, Option<String>)> {
    const SQL: &str = "select token, owner from fence where name = $1";
    with_reader!(db, c => sqlx::query_as(SQL).bind(name).fetch_optional(c).await)
        .map(Option::unwrap_or_default)
}

/// Deletes the row of `name` if nothing was created under it. Call it after a request that had no effect.
pub async fn delete_unused(db: &Db, name: &str) {
    const SQL: &str = "delete from fence where name = $1 and owner is null";
    if let Err(error) = with_writer!(db, c => sqlx::query(SQL).bind(name).execute(c).await.map(drop)) {
        tracing::debug!(%error, "cannot delete an unused fence row; it stays until the next start");
    }
}

/// Deletes the ownerless rows left by crashes. Call it only at startup, because it scans the whole table.
pub async fn delete_all_unused(db: Db) {
    const SQL: &str = "delete from fence where owner is null";
    if let Err(error) = with_writer!(db, c => sqlx::query(SQL).execute(c).await.map(drop)) {
        tracing::warn!(%error, "cannot delete unused fence rows; they stay until the next start");
    }
}
