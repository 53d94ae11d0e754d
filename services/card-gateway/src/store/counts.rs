//! Finds the references (payment ids) that were charged more than once, for the metrics.

use service_db::with_snapshot;
use ticketing_types::PaymentId;

use super::Store;

/// A reference's entries are numbered from 0. An ordinary sale has its authorization at 0 and its capture
/// at 1. The first condition excludes those entries, so the subquery rarely runs.
const SELECT_REPEATED: &str = "
    select distinct e.reference from entry e
    where (e.kind = 'authorize' and e.number > 0 or e.kind = 'capture' and e.number > 1)
      and (select count(*) from entry other where other.reference = e.reference and other.kind = e.kind) > 1";

impl Store {
    /// Returns the references that have several authorizations, or several captures.
    pub(crate) async fn repeated_references(&self) -> sqlx::Result<Vec<PaymentId>> {
        with_snapshot!(self.db, c => sqlx::query_scalar(SELECT_REPEATED).fetch_all(c).await)
    }
}
