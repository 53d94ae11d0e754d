//! The gateway's database: the table `entry`, which stores the ledger.
//!
//! The table is append-only. Unique constraints reject a duplicate idempotency key, or a duplicate entry
//! number within a reference (the merchant's payment id). The business logic is in `domain/ledger.rs`.

mod audit;
mod counts;

use std::collections::BTreeMap;
use std::sync::Arc;

use service_db::{Batch, Db, Migrations, with_reader, with_writer};
use sqlx::QueryBuilder;
use ticketing_types::gateway::EntryKind;
use ticketing_types::{Card, Currency, Money, PaymentId};
use timestamp::Timestamp;

use crate::domain::history::{Entry, History};

/// The migrations of this service's database.
pub const MIGRATIONS: Migrations = migrations::GATEWAY;

/// Reads and appends ledger entries. Clones share the database.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    db: Db,
    /// Combines concurrent appends into one statement (group commit).
    append_batch: Arc<Batch<NumberedEntry, Append>>,
}

/// The stored entries that decide a call's result.
#[derive(Debug, Default)]
pub(crate) struct RelatedEntries {
    /// The entries of the call's reference.
    pub(crate) history: History,
    /// The entry with the call's key. It may belong to another reference.
    pub(crate) entry_with_key: Option<Entry>,
}

/// An entry, and its position among the entries of its reference. The first number is 0.
#[derive(Debug, Clone, sqlx::FromRow)]
pub(crate) struct NumberedEntry {
    pub(crate) number: i64,
    #[sqlx(flatten, try_from = "EntryRow")]
    pub(crate) entry: Entry,
}

/// The result of appending an entry.
#[derive(Debug, PartialEq)]
pub(crate) enum Append {
    Written,
    /// Another entry has this number or this key. Nothing was written.
    Conflict,
}

impl Store {
    pub(crate) fn new(db: Db) -> Self {
        Self { append_batch: Batch::start(db.clone(), |db, entries| Box::pin(insert(db, entries))), db }
    }

    /// Reads a reference's entries and the entry with `key` in one statement, for a consistent snapshot.
    pub(crate) async fn find(&self, reference: &PaymentId, key: &str) -> sqlx::Result<RelatedEntries> {
        const SQL: &str = "
            select entry_id, merchant_key, reference, kind, card, authorization_id, amount_minor, currency, at
            from entry where reference = $1 or merchant_key = $2 order by number";
        let rows = with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(reference.as_str()).bind(key).fetch_all(c).await
        })?;

        let mut entries = parse_rows(rows)?;
        let entry_with_key = entries.iter().find(|entry| entry.key == key).cloned();
        entries.retain(|entry| entry.reference == *reference);
        Ok(RelatedEntries { history: History { entries }, entry_with_key })
    }

    /// Returns every entry of a reference, oldest first.
    pub(crate) async fn entries(&self, reference: &PaymentId) -> sqlx::Result<Vec<Entry>> {
        const SQL: &str = "
            select entry_id, merchant_key, reference, kind, card, authorization_id, amount_minor, currency, at
            from entry where reference = $1 order by number";
        let rows = with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(reference.as_str()).fetch_all(c).await
        })?;
        parse_rows(rows)
    }

    /// Returns the entries of these references. Leaves out references that have none.
    pub(crate) async fn histories(
        &self,
        references: &[PaymentId],
    ) -> sqlx::Result<BTreeMap<PaymentId, History>> {
        // The list begins with '', because an empty list is not valid SQL.
        const SQL: &str = "
            select entry_id, merchant_key, reference, kind, card, authorization_id, amount_minor, currency, at
            from entry where reference in (''";
        let rows = with_reader!(self.db, c => {
            let mut sql = QueryBuilder::new(SQL);
            for reference in references {
                sql.push(", ").push_bind(reference.as_str());
            }
            sql.push(") order by number").build_query_as().fetch_all(c).await
        })?;

        let mut histories: BTreeMap<_, History> = BTreeMap::new();
        for entry in parse_rows(rows)? {
            histories.entry(entry.reference.clone()).or_default().entries.push(entry);
        }
        Ok(histories)
    }

    /// Appends an entry. It shares one commit with the entries that other calls append at the same moment.
    pub(crate) async fn append(&self, entry: NumberedEntry) -> sqlx::Result<Append> {
        self.append_batch.write(entry).await
    }

    /// Appends entries with one statement. Returns the result of each.
    pub(crate) async fn append_all(&self, entries: &[NumberedEntry]) -> sqlx::Result<Vec<Append>> {
        if entries.is_empty() { Ok(Vec::new()) } else { insert(&self.db, entries).await }
    }
}

/// Inserts `entries`, which must not be empty. `on conflict do nothing` skips an entry whose number or key is
/// in use, and inserts the others.
async fn insert(db: &Db, entries: &[NumberedEntry]) -> sqlx::Result<Vec<Append>> {
    const SQL: &str = "
        insert into entry (reference, number, entry_id, merchant_key, kind, card, authorization_id, amount_minor, currency, at) ";
    let inserted_ids: Vec<String> = with_writer!(db, c => {
        let mut sql = QueryBuilder::new(SQL);
        sql.push_values(entries, |mut row, NumberedEntry { number, entry }| {
            row.push_bind(entry.reference.as_str())
                .push_bind(number)
                .push_bind(&entry.id)
                .push_bind(&entry.key)
                .push_bind(kind_name(entry.kind))
                .push_bind(entry.card.map(|card| card.name()))
                .push_bind(&entry.authorization_id)
                .push_bind(entry.amount.amount_minor())
                .push_bind(entry.amount.currency().code())
                .push_bind(entry.at);
        });
        sql.push(" on conflict do nothing returning entry_id").build_query_scalar().fetch_all(c).await
    })?;

    let result_of =
        |entry: &Entry| if inserted_ids.contains(&entry.id) { Append::Written } else { Append::Conflict };
    Ok(entries.iter().map(|numbered| result_of(&numbered.entry)).collect())
}

fn parse_rows(rows: Vec<EntryRow>) -> sqlx::Result<Vec<Entry>> {
    rows.into_iter().map(Entry::try_from).collect()
}

/// An entry's raw columns, before validation.
#[derive(sqlx::FromRow)]
struct EntryRow {
    entry_id: String,
    merchant_key: String,
    reference: String,
    kind: String,
    card: Option<String>,
    authorization_id: Option<String>,
    amount_minor: i64,
    currency: String,
    at: Timestamp,
}

/// All kinds, for the reverse lookup of [`kind_name`].
const KINDS: [EntryKind; 6] = [
    EntryKind::Authorize,
    EntryKind::Decline,
    EntryKind::Failure,
    EntryKind::Capture,
    EntryKind::Void,
    EntryKind::Refund,
];

/// Returns the value of the `kind` column.
fn kind_name(kind: EntryKind) -> &'static str {
    match kind {
        EntryKind::Authorize => "authorize",
        EntryKind::Decline => "decline",
        EntryKind::Failure => "failure",
        EntryKind::Capture => "capture",
        EntryKind::Void => "void",
        EntryKind::Refund => "refund",
    }
}

impl TryFrom<EntryRow> for Entry {
    type Error = sqlx::Error;

    fn try_from(row: EntryRow) -> sqlx::Result<Self> {
        let kind = KINDS.into_iter().find(|kind| kind_name(*kind) == row.kind);
        let card = row.card.map(|name| Card::try_from(name).map_err(|_| decode_error("card")));
        let amount =
            Currency::parse(&row.currency).and_then(|currency| Money::new(row.amount_minor, currency));
        Ok(Self {
            id: row.entry_id,
            key: row.merchant_key,
            reference: PaymentId::parse(row.reference).map_err(|_| decode_error("reference"))?,
            kind: kind.ok_or_else(|| decode_error("kind"))?,
            card: card.transpose()?,
            authorization_id: row.authorization_id,
            amount: amount.map_err(|_| decode_error("amount"))?,
            at: row.at,
        })
    }
}

/// Returns the error for a value that this version does not write.
fn decode_error(column: &str) -> sqlx::Error {
    sqlx::Error::ColumnDecode { index: column.to_owned(), source: "not a value of this version".into() }
}
