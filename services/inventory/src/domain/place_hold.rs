//! Answers a request for a hold: with a new hold, or with the earlier one if the request is a retry.
//!
//! Checkout chooses the id of a hold, and sends the same request again if it gets no answer. Most requests
//! are new, so each one first tries to place its hold (`last_ticket_race.rs`). Only if the id turns out to be
//! in use is the request compared with the stored hold.

use std::sync::Arc;

use ticketing_types::EventId;
use ticketing_types::inventory::{HoldStatus, HoldView, PlaceHold};

use super::error::{InventoryError, NotPlaced};
use super::request::HoldRequest;
use super::{AFTER_HOLD, Inventory};
use crate::store::{self, Hold};

/// The hold that a request gets.
pub(crate) enum Placed {
    /// This request has placed it.
    Now(HoldView),
    /// An earlier copy of this request has placed it.
    Before(HoldView),
}

impl Inventory {
    /// Holds all seats of the cart or none.
    pub(crate) async fn place_hold(&self, request: HoldRequest) -> Result<Placed, InventoryError> {
        let request = Arc::new(request);
        match self.place(request.clone()).await {
            Ok(hold) => {
                // An experiment can inject a fault here: the seats are held, and the client has no answer.
                self.faults.at(AFTER_HOLD, &request.context).scope(request.id.as_str()).hit().await?;
                Ok(Placed::Now(hold))
            }
            Err(NotPlaced::IdInUse) => self.placed_before(&request).await.map(Placed::Before),
            Err(NotPlaced::Failed(error)) => Err(error),
        }
    }

    /// Returns the hold that has this request's id. Fails unless it is still valid and the request
    /// is its retry.
    async fn placed_before(&self, request: &HoldRequest) -> Result<HoldView, InventoryError> {
        let hold = self.store.find_hold(&request.id).await?.ok_or(sqlx::Error::RowNotFound)?;
        match hold.status {
            HoldStatus::Closed | HoldStatus::Released => return Err(InventoryError::HoldClosed),
            HoldStatus::Expired => return Err(InventoryError::HoldExpired),
            // Its time is over, and the worker has not ended it yet.
            HoldStatus::Placed if hold.expires_at <= store::now() => return Err(InventoryError::HoldExpired),
            HoldStatus::Placed | HoldStatus::Confirmed => {}
        }
        let lines = self.store.hold_lines(&request.id).await?;
        if !asks_for_the_same(&request.body, &hold, &lines) {
            return Err(InventoryError::HoldMismatch);
        }
        Ok(request.hold(hold.amount, hold.expires_at))
    }
}

/// Whether a request has the buyer, the duration and the cart of a stored hold.
fn asks_for_the_same(request: &PlaceHold, hold: &Hold, hold_lines: &[(EventId, i64)]) -> bool {
    let requested = request.items.lines().iter().map(|line| (&line.event_id, i64::from(line.quantity.get())));
    let stored = hold_lines.iter().map(|(event_id, quantity)| (event_id, *quantity));
    hold.buyer.as_ref() == Some(&request.buyer)
        && hold.ttl_ms == request.ttl_ms.map(|ttl| ttl.get().into())
        && stored.eq(requested)
}
