//! Writes a hold in a transaction of several statements. Three cases need that:
//!
//! - The cart has several events. If one update is rejected, the others must be rolled back.
//! - The strategy has read in a transaction that is still open, as `row` and `serializable` do.
//! - The strategy is `atomic`, and the event has a limit per buyer, which is checked after the write.

use service_db::{Ended, Tx, in_time};

use super::{NewHold, Seats, hold_rows, limit_to_recheck, take_seats};
use crate::domain::cart::CartEvent;
use crate::store::Store;

impl Store {
    /// Writes the cart in the transaction `read_tx`, or in a new one, and ends that transaction.
    pub(super) async fn write_in_transaction<'a>(
        &self,
        new_hold: NewHold<'_>,
        cart: &[CartEvent<'a>],
        read_tx: Option<Tx>,
    ) -> sqlx::Result<Seats<'a>> {
        match read_tx {
            Some(tx) => {
                let decision = in_time(self.write_cart(new_hold, cart, tx)).await?;
                decision.finish().await
            }
            // `Db::write` begins a transaction, applies the timeout, and calls `finish`.
            None => self.db.write(|tx| self.write_cart(new_hold, cart, tx)).await,
        }
    }

    /// Runs the statements. Returns the decision to commit or to roll back, which [`Ended::finish`] executes.
    async fn write_cart<'a>(
        &self,
        new_hold: NewHold<'_>,
        cart: &[CartEvent<'a>],
        mut tx: Tx,
    ) -> sqlx::Result<Ended<Seats<'a>>> {
        // Every cart is sorted by event id. So two transactions lock their rows in the same order, and
        // cannot deadlock.
        for (index, event) in cart.iter().enumerate() {
            let mut write = take_seats(new_hold.rule, event);
            // Sending the hold together with the first update saves a round trip.
            if index == 0 {
                write = write.then_insert(hold_rows(new_hold));
            }

            let is_written = write.run(&mut tx).await?;
            if !is_written || self.exceeds_limit(new_hold, event, &mut tx).await? {
                return Ok(tx.rollback(Seats::Rejected(event.id)));
            }
        }
        Ok(tx.commit(Seats::Taken))
    }

    /// Rechecks the buyer's limit if the strategy needs that. The write has locked the event's row, so no
    /// concurrent hold can raise the count.
    async fn exceeds_limit(
        &self,
        new_hold: NewHold<'_>,
        event: &CartEvent<'_>,
        tx: &mut Tx,
    ) -> sqlx::Result<bool> {
        let Some(limit) = limit_to_recheck(new_hold.rule, event) else { return Ok(false) };

        // The count already includes the new hold.
        let extra_seats = 0;
        let request = new_hold.request;
        let stock =
            self.read_stock(event.id, extra_seats, &request.body.buyer, &request.id, Some(tx)).await?;
        Ok(stock.is_some_and(|stock| stock.held_or_owned > limit))
    }
}
