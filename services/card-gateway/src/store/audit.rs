//! Reads the ledger for the shop's audit: the totals and entries of each reference (payment id). Missing,
//! duplicate and unreadable entries are reported as *conflicts*.

use service_db::{Checked, with_reader};
use sqlx::QueryBuilder;
use ticketing_types::audit::StoredIds;
use ticketing_types::{PaymentId, gateway};

use super::{NumberedEntry, Store};
use crate::domain::history::History;

const SELECT_ENTRIES: &str = "
    select reference, number, entry_id, merchant_key, kind, card, authorization_id, amount_minor, currency, at from entry";
/// Omits references that have only voids of zero. They moved no money, and their purchases may name unknown
/// events, which no audit covers.
const SELECT_REFERENCES: &str =
    "select distinct reference from entry where kind <> 'void' or amount_minor > 0";
/// Returns a conflict message for each entry id that occurs more than once.
const SELECT_DUPLICATE_IDS: &str = "
    select min(reference) || ' and ' || max(reference) || ' both have the entry ' || entry_id
    from entry group by entry_id having count(*) > 1";

impl Store {
    /// Returns the references to audit, and reports duplicate entry ids as conflicts.
    pub(crate) async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let fetch_strings = |sql: &'static str| async move {
            with_reader!(self.db, c => sqlx::query_scalar(sql).fetch_all(c).await)
        };
        Ok(StoredIds {
            // A payment has the same id as its purchase.
            purchase_ids: fetch_strings(SELECT_REFERENCES).await?,
            conflicts: fetch_strings(SELECT_DUPLICATE_IDS).await?,
            ..StoredIds::default()
        })
    }

    /// Returns these references' totals and entries. Omits unknown references.
    pub(crate) async fn lookup(&self, references: &[PaymentId]) -> sqlx::Result<gateway::Ledger> {
        let rows: Vec<Checked<NumberedEntry>> = with_reader!(self.db, c => {
            // The list starts with '', because an empty list is not valid SQL.
            let mut sql = QueryBuilder::new(SELECT_ENTRIES);
            sql.push(" where reference in (''");
            for reference in references {
                sql.push(", ").push_bind(reference.as_str());
            }
            sql.push(") order by reference, number").build_query_as().fetch_all(c).await
        })?;
        Ok(summarize(rows))
    }
}

/// Computes each reference's totals, and checks its entry numbers. `rows` is sorted by reference and number.
fn summarize(rows: Vec<Checked<NumberedEntry>>) -> gateway::Ledger {
    let mut histories = Vec::<(PaymentId, History)>::new();
    let mut conflicts = Vec::new();
    for row in rows {
        let Some(NumberedEntry { number, entry }) = row.or_note("entry", &mut conflicts) else { continue };

        let is_new_reference = histories.last().is_none_or(|(reference, _)| *reference != entry.reference);
        if is_new_reference {
            histories.push((entry.reference.clone(), History::default()));
        }
        let Some((_, history)) = histories.last_mut() else { continue };

        // A new entry's number is the entry count. After a gap, that number may already be taken, and every
        // append would conflict.
        let expected = history.entries.len();
        if usize::try_from(number) != Ok(expected) {
            conflicts
                .push(format!("{} has the entry {number} where {expected} is expected", entry.reference));
        }
        history.entries.push(entry);
    }

    let totals = histories.into_iter().map(|(reference, history)| history.totals(reference)).collect();
    gateway::Ledger { totals, conflicts }
}
