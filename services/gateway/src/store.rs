//! The ledger in SQL.
//!
//! A call reads the lines of its reference, decides ([`crate::domain::rules`]), and appends a line with the next number. If
//! another call has appended one meanwhile, the number is taken: the call reads again. The key is part of the line, so a retry
//! always finds it.

mod audit;

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use service_db::{Batch, Db, Migrations, with_reader, with_writer};
use sqlx::QueryBuilder;
use ticketing_types::billing::Card;
use ticketing_types::gateway::{Capture, EntryKind};
use ticketing_types::{Currency, Invalid, Money, PaymentId};
use uuid::Uuid;

use crate::domain::card::Manner;
use crate::domain::history::{History, Line};
use crate::domain::rules::{self, Call, Decision, NewLine, Refusal};

/// The gateway's tables.
pub const MIGRATIONS: Migrations = ticketing_migrations::GATEWAY;

/// How often a call reads again. Each time, another call has succeeded.
const TRIES_MAX: u32 = 100;

macro_rules! select_line {
    ($tail:literal) => {
        concat!(
            "select entry_id, merchant_key, reference, kind, card, authorization_id, amount_minor, currency, at ",
            "from entry ",
            $tail
        )
    };
}

/// The ledger line of a call.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) line: Line,
    /// The call is a retry: the line existed.
    pub(crate) replayed: bool,
    pub(crate) manner: Manner,
}

/// Why a call has no ledger line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LedgerError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("other calls changed this reference {TRIES_MAX} times in a row; nothing was done")]
    Contended,
    #[error(transparent)]
    Database(#[from] sqlx::Error),
}

/// The ledger of the processor.
#[derive(Debug, Clone)]
pub(crate) struct Ledger {
    db: Db,
    lines: Arc<Batch<(Line, i64), bool>>,
}

impl Ledger {
    pub(crate) fn new(db: Db) -> Self {
        Self { lines: Batch::start(db.clone(), |db, lines| Box::pin(append(db, lines))), db }
    }

    /// Executes a call, or finds its line if it is a retry.
    pub(crate) async fn make(&self, call: &Call) -> Result<Written, LedgerError> {
        // Most authorizations are the first call of their reference.
        let mut lines = match call {
            Call::Authorize(_) => Vec::new(),
            _ => self.lines_for(call).await?,
        };
        for _ in 0..TRIES_MAX {
            let known = lines.iter().find(|line| line.key == call.key()).cloned();
            lines.retain(|line| line.reference == *call.reference());
            let new = match rules::decide(call, known.as_ref(), &History { lines: lines.clone() })? {
                Decision::Replay(line) => {
                    return Ok(Written { line, replayed: true, manner: Manner::AtOnce });
                }
                Decision::Append(new) => new,
            };
            let manner = new.manner;
            let line = new_line(call, new, lines.len());
            match self.lines.write(line.clone()).await? {
                true if line.0.kind == EntryKind::Failure => return Err(Refusal::FailedBeforeCharging.into()),
                true => return Ok(Written { line: line.0, replayed: false, manner }),
                false => lines = self.lines_for(call).await?,
            }
        }
        Err(LedgerError::Contended)
    }

    /// The lines of the call's reference, and the line with its key.
    async fn lines_for(&self, call: &Call) -> sqlx::Result<Vec<Line>> {
        const SQL: &str = select_line!("where reference = $1 or merchant_key = $2 order by number");
        let (reference, key) = (call.reference().as_str(), call.key());
        let rows: Vec<LineRow> = with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(reference).bind(key).fetch_all(c).await
        })?;
        rows.into_iter().map(Line::try_from).collect()
    }

    /// Executes captures with one read and one write, and returns their lines. Leaves out those that are refused, whose card has
    /// its own manner, or that met another call of their reference.
    pub(crate) async fn capture_many(&self, calls: Vec<Capture>) -> sqlx::Result<Vec<Line>> {
        let references: Vec<_> = calls.iter().map(|call| call.reference.clone()).collect();
        let mut histories = self.histories(&references).await?;
        let (mut written, mut new_lines) = (Vec::new(), Vec::new());
        for call in calls {
            // Two captures of one reference cannot have the same number.
            let Some(history) = histories.remove(&call.reference) else { continue };
            let known = history.lines.iter().find(|line| line.key == call.key);
            let call = Call::Capture(call);
            match rules::decide(&call, known, &history) {
                Ok(Decision::Replay(line)) => written.push(line),
                Ok(Decision::Append(new)) if new.manner == Manner::AtOnce => {
                    new_lines.push(new_line(&call, new, history.lines.len()));
                }
                Ok(Decision::Append(_)) | Err(_) => {}
            }
        }
        if !new_lines.is_empty() {
            let appended = append(&self.db, &new_lines).await?;
            written.extend(
                new_lines.into_iter().zip(appended).filter_map(|((line, _), is_new)| is_new.then_some(line)),
            );
        }
        Ok(written)
    }

    /// Every line of a reference, oldest first.
    pub(crate) async fn lines(&self, reference: &PaymentId) -> sqlx::Result<Vec<Line>> {
        const SQL: &str = select_line!("where reference = $1 order by number");
        let rows: Vec<LineRow> =
            with_reader!(self.db, c => sqlx::query_as(SQL).bind(reference.as_str()).fetch_all(c).await)?;
        rows.into_iter().map(Line::try_from).collect()
    }

    /// Returns what is stored about these references, without those that are unknown.
    async fn histories(&self, references: &[PaymentId]) -> sqlx::Result<BTreeMap<PaymentId, History>> {
        let rows: Vec<LineRow> = with_reader!(self.db, c => {
            // Never an empty list, which is not SQL.
            let mut sql = QueryBuilder::new(select_line!("where reference in (''"));
            for reference in references {
                sql.push(", ").push_bind(reference.as_str());
            }
            sql.push(") order by number").build_query_as().fetch_all(c).await
        })?;
        let mut histories: BTreeMap<_, History> = BTreeMap::new();
        for line in rows.into_iter().map(Line::try_from) {
            let line = line?;
            histories.entry(line.reference.clone()).or_default().lines.push(line);
        }
        Ok(histories)
    }
}

/// Appends lines with these numbers. Returns for each whether it is new: its number or key may be used.
async fn append(db: &Db, lines: &[(Line, i64)]) -> sqlx::Result<Vec<bool>> {
    let appended: Vec<String> = with_writer!(db, c => {
        let mut sql = QueryBuilder::new("insert into entry (reference, number, entry_id, merchant_key, kind, card, \
            authorization_id, amount_minor, currency, at) ");
        sql.push_values(lines, |mut row, (line, number)| {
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
    Ok(lines.iter().map(|(line, _)| appended.contains(&line.id)).collect())
}

/// The line that a call adds to a reference with `count` lines, and its number.
fn new_line(call: &Call, new: NewLine, count: usize) -> (Line, i64) {
    let id = Uuid::now_v7().to_string();
    let line = Line {
        key: if new.kind == EntryKind::Failure { id.clone() } else { call.key().to_owned() },
        id,
        reference: call.reference().clone(),
        kind: new.kind,
        card: new.card,
        authorization_id: new.authorization_id,
        amount: new.amount,
        at: Utc::now(),
    };
    (line, i64::try_from(count).unwrap_or(i64::MAX))
}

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

const KINDS: [EntryKind; 6] = [
    EntryKind::Authorize,
    EntryKind::Decline,
    EntryKind::Failure,
    EntryKind::Capture,
    EntryKind::Void,
    EntryKind::Refund,
];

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
        let card = row.card.map(|name| Card::try_from(name).map_err(|_| unreadable("card")));
        let money = |row_currency: &str| -> Result<Money, Invalid> {
            Money::new(row.amount_minor, Currency::parse(row_currency)?)
        };
        Ok(Self {
            id: row.entry_id,
            key: row.merchant_key,
            reference: PaymentId::parse(row.reference).map_err(|_| unreadable("reference"))?,
            kind: kind.ok_or_else(|| unreadable("kind"))?,
            card: card.transpose()?,
            authorization_id: row.authorization_id,
            amount: money(&row.currency).map_err(|_| unreadable("amount"))?,
            at: row.at,
        })
    }
}

/// The error for a value that this version does not write.
fn unreadable(column: &str) -> sqlx::Error {
    sqlx::Error::ColumnDecode { index: column.to_owned(), source: "not a value of this version".into() }
}
