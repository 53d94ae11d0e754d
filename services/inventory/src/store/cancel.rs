//! Cancels a hold's tickets, and frees their seats for events with `resell_cancelled`.
//!
//! Only the transaction that sets `cancelled_at` frees the seats, so a retry cannot free them twice.

use service_db::with_tx;
use ticketing_types::HoldId;
use ticketing_types::inventory::HoldStatus;
use timestamp::Timestamp;

use super::Store;
use super::release::{EndedLine, log_released, return_seats};

/// Marks the confirmed hold `$1` as cancelled at time `$2`, unless it already is.
const CANCEL: &str =
    "update hold set cancelled_at = $2 where hold_id = $1 and status = 'confirmed' and cancelled_at is null";

/// The lines of hold `$1` whose events resell cancelled seats.
const SEATS_TO_RETURN: &str = "
    select i.hold_id, h.buyer, i.event_id, i.quantity from hold h cross join hold_item i cross join event e
    where h.hold_id = $1 and i.hold_id = $1 and e.event_id = i.event_id and e.resell_cancelled";

impl Store {
    /// Cancels a confirmed hold's tickets, idempotently. Returns `false` if there is no such confirmed hold.
    pub(crate) async fn cancel_tickets(&self, id: &HoldId, now: Timestamp) -> sqlx::Result<bool> {
        // Check the status first. A confirmed hold stays confirmed, so if `CANCEL` then changes no row, the
        // hold was already cancelled.
        let is_confirmed = self.find_hold(id).await?.is_some_and(|hold| hold.status == HoldStatus::Confirmed);
        if !is_confirmed {
            return Ok(false);
        }

        let cancel = self.db.write(|mut tx| async move {
            let rows_cancelled = with_tx!(tx, c => {
                sqlx::query(CANCEL).bind(id).bind(now).execute(c).await.map(|result| result.rows_affected())
            })?;
            if rows_cancelled == 0 {
                return Ok(tx.commit(Vec::new()));
            }

            let lines: Vec<EndedLine> =
                with_tx!(tx, c => sqlx::query_as(SEATS_TO_RETURN).bind(id).fetch_all(c).await)?;
            return_seats(&mut tx, &lines).await?;
            Ok(tx.commit(lines))
        });
        log_released(&cancel.await?, "tickets-cancelled");
        Ok(true)
    }
}
