//! Reads the stock of a cart's events: step 2 of the critical section (`last_ticket_race.rs`).
//!
//! Each read also checks whether the hold's id is in use, which makes placing a hold idempotent. If a request
//! got the last seat and its response was lost, its retry must get that hold, not "sold out".

use guard::Entry;
use service_core::retries::Attempts;
use service_db::{Tx, is_serialization_failure};
use ticketing_types::EventId;

use super::Inventory;
use super::cart::{CartEvent, Stock};
use super::error::{InventoryError, NotPlaced};
use super::request::HoldRequest;

impl Inventory {
    /// Reads the cart. Also returns the open transaction of that read, if the strategy has one.
    ///
    /// With `serializable`, PostgreSQL can abort even a read. It is then retried, as `attempts` allows.
    pub(super) async fn read_in_section<'a>(
        &self,
        request: &'a HoldRequest,
        entry: &mut Entry,
        attempts: &mut Attempts,
    ) -> Result<(Vec<CartEvent<'a>>, Option<Tx>), NotPlaced> {
        loop {
            let mut tx = entry.transaction().await?;
            match self.read_cart(request, tx.as_mut()).await {
                Err(NotPlaced::Failed(InventoryError::Database(error)))
                    if is_serialization_failure(&error) =>
                {
                    // End the aborted transaction before the backoff.
                    drop(tx);
                }
                Err(error) => return Err(error),
                Ok(cart) => return Ok((cart, tx)),
            }

            if !attempts.again().await {
                return Err(InventoryError::Contended.into());
            }
        }
    }

    /// Reads every event of the cart, in the order of their ids. Uses the transaction `tx` if there is one.
    pub(super) async fn read_cart<'a>(
        &self,
        request: &'a HoldRequest,
        mut tx: Option<&mut Tx>,
    ) -> Result<Vec<CartEvent<'a>>, NotPlaced> {
        let mut cart = Vec::new();
        for (id, quantity) in request.body.items.by_event() {
            let stock = self.read_event(request, id, quantity, tx.as_deref_mut()).await?;
            // Wake the requests that wait for this event's lock, because it has no seats left (`locking.rs`).
            if stock.available <= 0 {
                self.notifier.notify_sold_out(id);
            }
            cart.push(CartEvent { id, quantity, stock });
        }
        Ok(cart)
    }

    /// Reads one event's stock. Fails if the hold's id is in use, or else if the event does not exist.
    async fn read_event(
        &self,
        request: &HoldRequest,
        event_id: &EventId,
        quantity: u32,
        tx: Option<&mut Tx>,
    ) -> Result<Stock, NotPlaced> {
        match self.store.read_stock(event_id, quantity, &request.body.buyer, &request.id, tx).await? {
            Some(stock) if stock.hold_exists => Err(NotPlaced::IdInUse),
            Some(stock) => Ok(stock),
            // An unknown event yields no row, and thus no `hold_exists`. Look up the hold separately.
            None => match self.store.find_hold(&request.id).await? {
                Some(_) => Err(NotPlaced::IdInUse),
                None => Err(InventoryError::UnknownEvent(event_id.clone()).into()),
            },
        }
    }
}
