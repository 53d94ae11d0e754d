//! Ends holds, the temporary reservations of seats. Each ends once: it is confirmed, is released, or expires.
//!
//! None of this takes the strategy's lock. Confirming leaves the free seats unchanged, because the hold has
//! already taken its seats. Releasing returns them, and increments the stock's version. So a concurrent
//! version-checked write cannot overwrite the returned seats: it is rejected, and its request reads again.

use ticketing_types::inventory::{ConfirmedHold, HoldStatus};
use ticketing_types::{CallContext, HoldId, Strategy};

use super::error::InventoryError;
use super::{AFTER_CONFIRM, Inventory};
use crate::store;

/// The most holds to expire in one transaction, which locks their events' rows.
const HOLDS_PER_TRANSACTION: u32 = 50;

impl Inventory {
    /// Turns a hold into tickets. A hold that is already confirmed returns the same tickets.
    pub(crate) async fn confirm(
        &self,
        id: HoldId,
        context: &CallContext,
    ) -> Result<ConfirmedHold, InventoryError> {
        let tickets = self.store.confirm(&id).await?;
        if !tickets.is_empty() {
            self.faults.at(AFTER_CONFIRM, context).scope(id.as_str()).hit().await?;
            return Ok(ConfirmedHold { id, tickets });
        }

        // This request did not confirm the hold. The hold's status says why.
        let hold = self.store.find_hold(&id).await?.ok_or(InventoryError::HoldNotFound)?;
        match hold.status {
            HoldStatus::Confirmed => Ok(ConfirmedHold { tickets: self.store.tickets(&id).await?, id }),
            HoldStatus::Closed | HoldStatus::Released => Err(InventoryError::HoldClosed),
            // A placed hold that could not be confirmed is past its expiry.
            HoldStatus::Expired | HoldStatus::Placed => Err(InventoryError::HoldExpired),
        }
    }

    /// Releases a hold. An unused id gets a tombstone, so that a delayed request cannot place the hold
    /// afterwards. The tombstone records `strategy`.
    pub(crate) async fn release(&self, id: &HoldId, strategy: Strategy) -> Result<(), InventoryError> {
        let is_released = self.store.release(id, strategy, store::now()).await?;
        if is_released {
            return Ok(());
        }

        // The hold had already ended. That is an error only if its seats are sold.
        match self.store.find_hold(id).await?.map(|hold| hold.status) {
            Some(HoldStatus::Confirmed) => Err(InventoryError::HoldConfirmed),
            Some(HoldStatus::Closed | HoldStatus::Released | HoldStatus::Expired) => Ok(()),
            // This contradicts the write above, so the read came from a database server with old data,
            // as during a failover. The hold may be sold, so checkout must not void its payment yet.
            Some(HoldStatus::Placed) | None => Err(service_db::out_of_date().into()),
        }
    }

    /// Cancels a hold's tickets, so that they no longer count against the buyer's limit. For events with
    /// `resell_cancelled`, the seats go back on sale.
    pub(crate) async fn cancel_tickets(&self, id: &HoldId) -> Result<(), InventoryError> {
        let is_found = self.store.cancel_tickets(id, store::now()).await?;
        if is_found { Ok(()) } else { Err(InventoryError::HoldNotFound) }
    }

    /// Ends all expired holds, and frees their seats.
    pub(crate) async fn expire(&self) -> sqlx::Result<()> {
        // If the clock was set back, a hold would last too long, so restart its TTL.
        self.store.restart_holds_from_the_future(store::now(), HOLDS_PER_TRANSACTION).await?;

        loop {
            let expired_count = self.store.expire(store::now(), HOLDS_PER_TRANSACTION).await?;
            if expired_count == 0 {
                return Ok(());
            }
        }
    }
}
