//! Places a hold idempotently: a new request gets a new hold, and a retry gets the existing one.
//!
//! Checkout chooses the hold's id, and retries if it gets no response. Most requests are new, so each first
//! tries to place its hold (`last_ticket_race.rs`). It is compared with the stored hold only if the id turns
//! out to be in use.

use std::sync::Arc;

use ticketing_types::inventory::{HoldStatus, HoldView, PlaceHold};
use ticketing_types::{EventId, Line};

use super::error::{InventoryError, NotPlaced};
use super::request::HoldRequest;
use super::{AFTER_HOLD, Inventory};
use crate::store::{self, Hold};

/// The hold that a request gets.
pub(crate) enum Placed {
    /// This request placed it.
    Now(HoldView),
    /// An earlier attempt of this request placed it.
    Before(HoldView),
}

impl Inventory {
    /// Holds all seats of the cart or none.
    pub(crate) async fn place_hold(&self, request: HoldRequest) -> Result<Placed, InventoryError> {
        let request = Arc::new(request);
        match self.place(request.clone()).await {
            Ok(hold) => {
                // A fault injected here affects only the response: the seats stay held.
                self.faults.at(AFTER_HOLD, &request.context).scope(request.id.as_str()).hit().await?;
                Ok(Placed::Now(hold))
            }
            Err(NotPlaced::IdInUse) => self.find_earlier_hold(&request).await.map(Placed::Before),
            Err(NotPlaced::Failed(error)) => Err(error),
        }
    }

    /// Returns the hold that has this request's id. Fails if that hold was released or has expired, or if it
    /// was placed with a different request body.
    async fn find_earlier_hold(&self, request: &HoldRequest) -> Result<HoldView, InventoryError> {
        let hold = self.store.find_hold(&request.id).await?.ok_or(sqlx::Error::RowNotFound)?;
        match hold.status {
            HoldStatus::Closed | HoldStatus::Released => return Err(InventoryError::HoldClosed),
            HoldStatus::Expired => return Err(InventoryError::HoldExpired),
            // The hold has expired, but the expiry worker has not ended it yet.
            HoldStatus::Placed if hold.expires_at <= store::now() => return Err(InventoryError::HoldExpired),
            HoldStatus::Placed | HoldStatus::Confirmed => {}
        }

        let lines = self.store.hold_lines(&request.id).await?;
        if !matches_stored_hold(&request.body, &hold, &lines) {
            return Err(InventoryError::HoldMismatch);
        }
        Ok(request.hold(hold.amount, hold.expires_at, hold.read.into()))
    }
}

/// Whether a request has the same buyer, TTL and cart as a stored hold.
fn matches_stored_hold(request: &PlaceHold, hold: &Hold, hold_lines: &[(EventId, i64)]) -> bool {
    // Name every field, so that a new one does not compile until it is compared.
    let PlaceHold { buyer, items, ttl_ms } = request;
    let requested_lines =
        items.lines().iter().map(|Line { event_id, quantity }| (event_id, i64::from(quantity.get())));
    let stored_lines = hold_lines.iter().map(|(event_id, quantity)| (event_id, *quantity));
    let requested_ttl_ms = ttl_ms.map(|ttl| i64::from(ttl.get()));

    hold.buyer.as_ref() == Some(buyer) && hold.ttl_ms == requested_ttl_ms && stored_lines.eq(requested_lines)
}
