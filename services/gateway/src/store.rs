//! The gateway's database: the table `entry`, with one row for each ledger line.
//!
//! The table is append-only. Unique constraints reject a duplicate idempotency key, or a duplicate line
//! number within a reference (the merchant's payment id). The business logic is in `domain/ledger.rs`.

mod audit;
mod counts;

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use service_db::{Batch, Db, Migrations, with_reader, with_writer};
use sqlx::QueryBuilder;
use ticketing_types::billing::Card;
use ticketing_types::gateway::EntryKind;
use ticketing_types::{Currency, Money, PaymentId};

use crate::domain::history::{History, Line};

/// The migrations of this service's database.
pub const MIGRATIONS: Migrations = ticketing_migrations::GATEWAY;

/// Reads and appends ledger lines. Clones share the database.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    db: Db,
    /// Combines concurrent appends into one statement (group commit).
    append_batch: Arc<Batch<NumberedLine, Append>>,
}

/// The stored lines that decide a call's result.
#[derive(Debug, Default)]
pub(crate) struct RelatedLines {
    /// The lines of the call's reference.
    pub(crate) history: History,
    /// The line with the call's key. It may belong to another reference.
    pub(crate) line_with_key: Option<Line>,
}

/// A line, and its position among the lines of its reference. The first number is 0.
#[derive(Debug, Clone, sqlx::FromRow)]
pub(crate) struct NumberedLine {
    pub(crate) number: i64,
    #[sqlx(flatten, try_from = "LineRow")]
    pub(crate) line: Line,
}

/// The result of appending a line.
#[derive(Debug, PartialEq)]
pub(crate) enum Append {
    Written,
    /// Another line has this number or this key. Nothing was written.
    Conflict,
}

impl Store {
    pub(crate) fn new(db: Db) -> Self {
        Self { append_batch: Batch::start(db.clone(), |db, lines| Box::pin(insert(db, lines))), db }
    }

    /// Reads a reference's lines and the line with `key`. One statement gives a consistent snapshot of both.
    pub(crate) async fn find(&self, reference: &PaymentId, key: &str) -> sqlx::Result<RelatedLines> {
        const SQL: &str = "
            select entry_id, merchant_key, reference, kind, card, authorization_id, amount_minor, currency, at
            from entry where reference = $1 or merchant_key = $2 order by number";
        let rows = with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(reference.as_str()).bind(key).fetch_all(c).await
        })?;

        let mut lines = parse_rows(rows)?;
        let line_with_key = lines.iter().find(|line| line.key == key).cloned();
        lines.retain(|line| line.reference == *reference);
        Ok(RelatedLines { history: History { lines }, line_with_key })
    }

    /// Returns every line of a reference, oldest first.
    pub(crate) async fn lines(&self, reference: &PaymentId) -> sqlx::Result<Vec<Line>> {
        const SQL: &str = "
            select entry_id, merchant_key, reference, kind, card, authorization_id, amount_minor, currency, at
            from entry where reference = $1 order by number";
        let rows = with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(reference.as_str()).fetch_all(c).await
        })?;
        parse_rows(rows)
    }

    /// Returns the lines of these references. Leaves out references that have none.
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
        for line in parse_rows(rows)? {
            histories.entry(line.reference.clone()).or_default().lines.push(line);
        }
        Ok(histories)
    }

    /// Appends a line. It shares one commit with the lines that other calls append at the same moment.
    pub(crate) async fn append(&self, line: NumberedLine) -> sqlx::Result<Append> {
        self.append_batch.write(line).await
    }

    /// Appends lines with one statement. Returns the result of each.
    pub(crate) async fn append_all(&self, lines: &[NumberedLine]) -> sqlx::Result<Vec<Append>> {
        if lines.is_empty() { Ok(Vec::new()) } else { insert(&self.db, lines).await }
    }
}

/// Inserts one line or more. `on conflict do nothing` skips a line whose number or key is in use, and inserts
/// the others.
async fn insert(db: &Db, lines: &[NumberedLine]) -> sqlx::Result<Vec<Append>> {
    const SQL: &str = "
        insert into entry (reference, number, entry_id, merchant_key, kind, card, authorization_id, amount_minor, currency, at) ";
    let inserted_ids: Vec<String> = with_writer!(db, c => {
        let mut sql = QueryBuilder::new(SQL);
        sql.push_values(lines, |mut row, NumberedLine { number, line }| {
            row.push_bind(line.reference.as_str())
                .push_bind(number)
                .push_bind(&line.id)
                .push_bind(&line.key)
                .push_bind(kind_name(line.kind))
                .push_bind(line.card.map(|card| card.name()))
                .push_bind(&line.authorization_id)
                .push_bind(line.amount.amount_minor())
                .push_bind(line.amount.currency().code())
                .push_bind(line.at);
        });
        sql.push(" on conflict do nothing returning entry_id").build_query_scalar().fetch_all(c).await
    })?;

    let result_of =
        |line: &Line| if inserted_ids.contains(&line.id) { Append::Written } else { Append::Conflict };
    Ok(lines.iter().map(|numbered| result_of(&numbered.line)).collect())
}

fn parse_rows(rows: Vec<LineRow>) -> sqlx::Result<Vec<Line>> {
    rows.into_iter().map(Line::try_from).collect()
}

/// A line as it is stored.
#[derive(sqlx::FromRow)]
struct LineRow {
    entry_id: String,
    merchant_key: String,
    reference: String,
    kind: String,
    card: Option<String>,
    authorization_id: Option<String>,
    amount_minor: i64,
    currency: String,
    at: DateTime<Utc>,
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

impl TryFrom<LineRow> for Line {
    type Error = sqlx::Error;

    fn try_from(row: LineRow) -> sqlx::Result<Self> {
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
