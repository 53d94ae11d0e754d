//! What the audit reads about references: their sums, their entries, and whether an entry is missing.

use service_db::{Checked, with_reader};
use sqlx::QueryBuilder;
use ticketing_types::audit::StoredIds;
use ticketing_types::{PaymentId, gateway};

use super::{Numbered, Store};
use crate::domain::history::History;

const ENTRIES: &str = "
    select reference, number, entry_id, merchant_key, kind, card, authorization_id, amount_minor, currency, at from entry";
/// Leaves out a reference that was only closed. It has no money, and its cart may name an unknown event.
const REFERENCES: &str = "select distinct reference from entry where kind <> 'void' or amount_minor > 0";
const SHARED_ENTRIES: &str = "
    select min(reference) || ' and ' || max(reference) || ' both have the entry ' || entry_id
    from entry group by entry_id having count(*) > 1";

impl Store {
    /// Returns all references, and names the entries that have the same id.
    pub(crate) async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let texts = |sql: &'static str| async move {
            with_reader!(self.db, c => sqlx::query_scalar(sql).fetch_all(c).await)
        };
        Ok(StoredIds {
            event_ids: Vec::new(),
            purchase_ids: texts(REFERENCES).await?,
            conflicts: texts(SHARED_ENTRIES).await?,
        })
    }

    /// Returns the sums and the entries of these references, without those that are unknown.
    pub(crate) async fn lookup(&self, references: &[PaymentId]) -> sqlx::Result<gateway::Ledger> {
        let rows: Vec<Checked<Numbered>> = with_reader!(self.db, c => {
            // Never an empty list, which is not SQL.
            let mut sql = QueryBuilder::new(ENTRIES);
            sql.push(" where reference in (''");
            for reference in references {
                sql.push(", ").push_bind(reference.as_str());
            }
            sql.push(") order by reference, number").build_query_as().fetch_all(c).await
        })?;
        let mut histories = Vec::<(PaymentId, History)>::new();
        let mut conflicts = Vec::new();
        for row in rows {
            let Some(Numbered { number, line }) = row.or_note("entry", &mut conflicts) else { continue };
            if histories.last().is_none_or(|(reference, _)| *reference != line.reference) {
                histories.push((line.reference.clone(), History::default()));
            }
            let Some((_, History { lines })) = histories.last_mut() else { continue };
            // The next entry gets the count as its number. With a gap, that number may be taken for ever.
            if usize::try_from(number) != Ok(lines.len()) {
                conflicts.push(format!(
                    "{} has the entry {number} where {} is expected",
                    line.reference,
                    lines.len()
                ));
            }
            lines.push(line);
        }
        let totals = histories.into_iter().map(|(reference, history)| history.totals(reference)).collect();
        Ok(gateway::Ledger { totals, conflicts })
    }
}
