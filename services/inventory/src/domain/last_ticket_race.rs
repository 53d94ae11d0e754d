//! Places a hold: the critical section of inventory.
//!
//! Two buyers want the last seat. Both read "1 seat is free", both write "0 seats are free", and
//! both get a ticket. The section is the same under every strategy. What differs is the lock around
//! it, and what the write checks: `store/section.rs` has that SQL. The breakpoints do nothing
//! unless the page runs this request step by step.

use std::sync::Arc;
use std::time::Instant;

use chrono::{DateTime, Utc};
use guard::{Attempts, Entry, WriteRule};
use ticketing_types::inventory::HoldView;
use ticketing_types::stepping::Step;
use ticketing_types::{EventId, SectionTimings};
use tracing::{Instrument as _, debug_span};

use super::cart::{self, CartEvent};
use super::error::{InventoryError, NotPlaced};
use super::request::HoldRequest;
use super::stepping::{step_of_read, step_of_write, time_to_retry};
use super::{CRITICAL_SECTION, Inventory};
use crate::store::{HoldWrite, now, statement};

impl Inventory {
    /// Holds all seats of the cart or none.
    pub(super) async fn place(&self, request: Arc<HoldRequest>) -> Result<HoldView, NotPlaced> {
        let deadline = Instant::now() + self.settings.lock_wait;

        // 1. Lock the events of the cart. The lock ends when `entry` is dropped.
        let entry = self.lock(&request, deadline).await?;

        // The rest has its own task. A client that disconnects must not end the lock while a commit
        // is on its way.
        let this = self.clone();
        let section = async move { this.section(entry, &request, deadline).await };
        self.tasks.finish(section.instrument(debug_span!("critical section"))).await
    }

    async fn section(
        &self,
        mut entry: Entry,
        request: &HoldRequest,
        deadline: Instant,
    ) -> Result<HoldView, NotPlaced> {
        let context = &request.context;
        let sql_to_show = Some(statement(entry.rule));
        entry.breakpoint(context, Step::Locked { token: entry.fencing_token() }).await;
        let mut attempts = Attempts::within(time_to_retry(context, deadline));
        loop {
            // 2. Read the stock. Some strategies do so in a transaction, which stays open for the write.
            let (cart, tx) = self.read_in_section(request, &mut entry, &mut attempts).await?;
            // The presenter's page shows one event of the cart: the first.
            let read_at = Utc::now();
            let first = &cart[0];
            entry.breakpoint_with(context, step_of_read(&first.stock), sql_to_show).await;

            // 3. Decide. Without a lock, another request can make the same decision at the same moment.
            let price = cart::price_if_available(&cart)?;
            // An experiment can delay or pause the request here, to make that race likely.
            let fault = self.faults.at(CRITICAL_SECTION, context).scope(first.id.as_str());
            entry.between_read_and_write(fault).await?;

            // 4. Write. Only the write can notice that the stock has changed since the read.
            let hold = request.hold(price, now() + request.ttl().unwrap_or(self.settings.hold_ttl));
            let write = self.store.write_hold(entry.rule, request, &hold, &cart, tx).await?;
            entry.after_write(matches!(write, HoldWrite::StaleToken(_) | HoldWrite::StockChanged));
            entry.breakpoint_with(context, step_of_write(&write), sql_to_show).await;
            match write {
                HoldWrite::Written => return Ok(with_timings(hold, &entry, first, read_at)),
                HoldWrite::IdInUse => return Err(NotPlaced::IdInUse),
                // This process was paused, and the next holder of the lock has written.
                HoldWrite::StaleToken(event_id) => return Err(self.refuse_late_write(&event_id).await),
                // A request that has lost its lock must not try again: it would read and write
                // without a lock.
                HoldWrite::StockChanged if entry.is_lost() => {
                    return Err(self.refuse_late_write(first.id).await);
                }
                // Read again after a short pause, until the deadline.
                HoldWrite::StockChanged => {
                    if !attempts.again().await {
                        return Err(InventoryError::Contended.into());
                    }
                }
            }
        }
    }

    /// Counts the write of a holder that had lost its lock, for the audit.
    async fn refuse_late_write(&self, event_id: &EventId) -> NotPlaced {
        tracing::warn!(event.id = %event_id, "the write of a holder that had lost its lock was refused");
        if let Err(error) = self.store.count_refused_token(event_id).await {
            tracing::error!(%error, event.id = %event_id, "a refused token could not be counted");
        }
        InventoryError::StaleToken(event_id.clone()).into()
    }
}

/// Adds what the section has read and when. The page draws the race from it.
fn with_timings(hold: HoldView, entry: &Entry, event: &CartEvent<'_>, read_at: DateTime<Utc>) -> HoldView {
    let timings = SectionTimings {
        lock_wait_ms: entry.waited.as_secs_f64() * 1000.0,
        section_ms: entry.inside().as_secs_f64() * 1000.0,
        read_at: Some(read_at),
        written_at: Some(Utc::now()),
        available_read: (entry.rule != WriteRule::Conditional).then_some(event.stock.available),
    };
    HoldView { timings, ..hold }
}
