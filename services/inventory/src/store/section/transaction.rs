//! Writes a hold in a transaction of several statements. Three cases need that:
//!
//! - The cart has several events. If one update is rejected, the others must be rolled back.
//! - The strategy has read in a transaction that is still open, as `row` and `serializable` do.
//! - The strategy is `atomic`, and the event has a limit per buyer, which is checked after the write.

use service_db::{Ended, Tx, in_time};

use super::{NewHold, Seats, limit_to_recheck, rows_of_hold, take_seats};
use crate::domain::cart::CartEvent;
use crate::store::Store;

impl Store {
    /// Writes the cart in the transaction `open`, or in a new one, and ends that transaction.
    pub(super) async fn write_in_transaction<'a>(
        &self,
        new: NewHold<'_>,
        cart: &[CartEvent<'a>],
        open: Option<Tx>,
    ) -> sqlx::Result<Seats<'a>> {
        match open {
            Some(tx) => {
                let decision = in_time(self.write_cart(new, cart, tx)).await?;
                decision.finish().await
            }
            // `Db::write` begins a transaction, applies the timeout, and calls `finish`.
            None => self.db.write(|tx| self.write_cart(new, cart, tx)).await,
        }
    }

    /// Runs the statements. Returns the decision to commit or to roll back, which [`Ended::finish`] executes.
    async fn write_cart<'a>(
        &self,
        new: NewHold<'_>,
        cart: &[CartEvent<'a>],
        mut tx: Tx,
    ) -> sqlx::Result<Ended<Seats<'a>>> {
        // Every cart is sorted by event id. So two transactions lock their rows in the same order, and
        // cannot deadlock.
        for (index, event) in cart.iter().enumerate() {
            let mut write = take_seats(new.rule, event);
            // Sending the hold together with the first update saves a round trip.
            if index == 0 {
                write = write.then_insert(rows_of_hold(new));
            }
            let is_written = write.run(&mut tx).await?;
            if !is_written || self.exceeds_limit(new, event, &mut tx).await? {
                return Ok(tx.rollback(Seats::Refused(event.id)));
            }
        }
        Ok(tx.commit(Seats::Taken))
    }

    /// Counts the buyer's seats again. The write has locked the event's row, so this count stays true.
    async fn exceeds_limit(
        &self,
        new: NewHold<'_>,
        event: &CartEvent<'_>,
        tx: &mut Tx,
    ) -> sqlx::Result<bool> {
        let Some(limit) = limit_to_recheck(new.rule, event) else { return Ok(false) };
        let stock = self.read_stock(event.id, 0, &new.request.body.buyer, &new.request.id, Some(tx)).await?;
        Ok(stock.is_some_and(|stock| stock.held_or_owned > limit))
    }
}
