//! A request for a hold, and its retries.
//!
//! A retry gets the same hold. Each read also says whether the hold's id is in use, so a retry is never refused as "sold out" if
//! the first request got the last tickets.

use std::sync::Arc;
use std::time::Duration;

use service_db::Tx;
use ticketing_types::inventory::{HoldStatus, HoldView, PlaceHold};
use ticketing_types::{CallContext, HoldId, Money, SectionTimings, Strategy};

use super::cart::CartEvent;
use super::error::InventoryError;
use super::{AFTER_HOLD, Inventory};
use crate::store;

#[derive(Debug)]
pub(crate) struct HoldRequest {
    pub(crate) id: HoldId,
    pub(crate) body: PlaceHold,
    pub(crate) strategy: Strategy,
    pub(crate) context: CallContext,
}

/// The result of the critical section.
pub(super) enum Placed {
    New(HoldView),
    /// An earlier request has used the hold's id. Nothing was written.
    IdInUse,
}

impl HoldRequest {
    /// Returns the hold that this request would get now.
    pub(super) fn hold(&self, amount: Money, default_ttl: Duration) -> HoldView {
        let ttl = self.body.ttl_ms.map_or(default_ttl, |ttl| Duration::from_millis(ttl.get().into()));
        HoldView {
            id: self.id.clone(),
            items: self.body.items.clone(),
            amount,
            expires_at: store::now() + ttl,
            timings: SectionTimings::default(),
        }
    }
}

impl Inventory {
    /// Holds all seats of the cart or none. Returns the hold, and whether this request has placed it.
    pub(crate) async fn place_hold(&self, request: HoldRequest) -> Result<(HoldView, bool), InventoryError> {
        let request = Arc::new(request);
        match self.place(request.clone()).await? {
            Placed::New(hold) => {
                self.faults.at(AFTER_HOLD, &request.context).scope(request.id.as_str()).hit().await?;
                Ok((hold, true))
            }
            Placed::IdInUse => Ok((self.placed_before(&request).await?, false)),
        }
    }

    /// Reads the stock of every event of the cart. `None` if the hold's id is in use.
    pub(super) async fn read<'a>(
        &self,
        request: &'a HoldRequest,
        mut tx: Option<&mut Tx>,
    ) -> Result<Option<Vec<CartEvent<'a>>>, InventoryError> {
        let (buyer, mut cart) = (&request.body.buyer, Vec::new());
        for (id, quantity) in request.body.items.by_event() {
            let stock =
                match self.store.read_stock(id, quantity, buyer, &request.id, tx.as_deref_mut()).await? {
                    Some(stock) if stock.hold_exists => return Ok(None),
                    Some(stock) => stock,
                    None if self.store.find_hold(&request.id).await?.is_some() => return Ok(None),
                    None => return Err(InventoryError::UnknownEvent(id.clone())),
                };
            if stock.available <= 0 {
                self.waiters.notify_sold_out(id);
            }
            cart.push(CartEvent { id, quantity, stock });
        }
        Ok(Some(cart))
    }

    /// Returns the hold that has this request's id. Fails unless it is still valid and the request is its retry.
    async fn placed_before(&self, request: &HoldRequest) -> Result<HoldView, InventoryError> {
        let hold = self.store.find_hold(&request.id).await?.ok_or(sqlx::Error::RowNotFound)?;
        match hold.status {
            HoldStatus::Closed | HoldStatus::Released => return Err(InventoryError::HoldClosed),
            HoldStatus::Expired => return Err(InventoryError::HoldExpired),
            // Its time is over, and the worker has not ended it yet.
            HoldStatus::Placed if hold.expires_at <= store::now() => return Err(InventoryError::HoldExpired),
            HoldStatus::Placed | HoldStatus::Confirmed => {}
        }
        let body = &request.body;
        let lines = self.store.hold_lines(&request.id).await?;
        let requested =
            body.items.lines().iter().map(|line| (&line.event_id, i64::from(line.quantity.get())));
        let is_same = hold.buyer.as_ref() == Some(&body.buyer)
            && hold.ttl_ms == body.ttl_ms.map(|ttl| ttl.get().into())
            && lines.iter().map(|(event_id, quantity)| (event_id, *quantity)).eq(requested);
        if !is_same {
            return Err(InventoryError::HoldMismatch);
        }
        Ok(HoldView {
            id: request.id.clone(),
            items: body.items.clone(),
            amount: hold.amount,
            expires_at: hold.expires_at,
            timings: SectionTimings::default(),
        })
    }
}
