//! Reserves seats of an event, such as a concert, while the buyer pays. Such a reservation is a *hold*.
//!
//! Two buyers want the last seat. Both read "1 seat is free", both write "0 seats are free", and both get a
//! ticket. That is the race condition, also called a *lost update*.
//!
//! The code below is the *critical section*, with four steps: lock, read, decide and write. A *strategy*
//! chooses the lock, and what the write checks (`store/section.rs` has that SQL). With `none`, step 1 takes
//! no lock, and step 4 checks nothing. With `raft`, the lock comes from the lock cluster.
//!
//! A process that is paused for too long loses such a lock. So with `raft`, each lock comes with a *fencing
//! token*, a number that grows, and the database can reject a write with an old token.
//!
//! You can skip the `observer` calls. They take measurements, and let a demonstration pause the request or
//! inject a fault.

use std::sync::Arc;
use std::time::Instant;

use futures::TryFutureExt as _;
use guard::Entry;
use ticketing_types::inventory::HoldView;
use tracing::{Instrument as _, debug_span};

use super::Inventory;
use super::cart::price_if_available;
use super::error::{InventoryError, NotPlaced};
use super::observing::{attempts_until, describe_read};
use super::request::HoldRequest;
use crate::store::{HoldWrite, now};

impl Inventory {
    /// Holds all seats of the cart or none.
    pub(super) async fn place(&self, request: Arc<HoldRequest>) -> Result<HoldView, NotPlaced> {
        let deadline = Instant::now() + self.settings.lock_wait;

        // 1. Lock the events of the cart. `entry` holds the lock until it is dropped.
        let entry = self.lock(&request, deadline).await?;

        // Run the other steps in their own task. A client disconnect cancels this function, and the lock must
        // not be released while the write is on its way to the database.
        let inventory = self.clone();
        let log_hold = self.hold_logger(&request, &entry);
        let section = async move { inventory.read_decide_write(entry, &request, deadline).await };
        self.tasks.finish(section.inspect_ok(log_hold).instrument(debug_span!("critical section"))).await
    }

    /// Runs steps 2 to 4, and repeats them if the stock changes between the read and the write.
    async fn read_decide_write(
        &self,
        mut entry: Entry,
        request: &HoldRequest,
        deadline: Instant,
    ) -> Result<HoldView, NotPlaced> {
        let mut observer = self.observer(request);
        observer.after_lock(&mut entry).await;

        let mut attempts = attempts_until(deadline, request);
        loop {
            // 2. Read the stock of each event. Some strategies open a transaction, in which they also write.
            let (cart, transaction) = self.read_in_section(request, &mut entry, &mut attempts).await?;
            observer.after_read(&mut entry, describe_read(&cart)).await;

            // 3. Decide. If too few seats are free, the request ends here with "sold out".
            let price = price_if_available(&cart)?;
            observer.after_decision(&mut entry).await?;

            // The race is here: without a lock, another request may have taken the seats since step 2.

            // 4. Write. `entry.rule` says whether the write checks that the read is still true.
            let expires_at = now() + request.ttl().unwrap_or(self.settings.hold_ttl);
            let hold = request.hold(price, expires_at, observer.timings(&entry));
            let write = self.store.write_hold(entry.rule, request, &hold, &cart, transaction).await?;
            observer.after_write(&mut entry, &write).await;

            match write {
                HoldWrite::Written => return Ok(HoldView { timings: observer.timings(&entry), ..hold }),
                // A duplicate of this request wrote first. `place_hold.rs` returns its hold.
                HoldWrite::IdInUse => return Err(NotPlaced::IdInUse),
                // This request has lost its lock, and a request with a newer token has written.
                HoldWrite::StaleToken(event) => return Err(self.reject_stale_write(request, &event).await),
                // A request that has lost its lock must not try again: it would read and write without one.
                HoldWrite::StockChanged if entry.is_lost() => {
                    return Err(self.reject_stale_write(request, request.first_event()).await);
                }
                // Go back to step 2 after a short pause, unless the deadline has passed.
                HoldWrite::StockChanged => {
                    self.log_write_conflict(request, &entry);
                    if !attempts.again().await {
                        return Err(InventoryError::Contended.into());
                    }
                }
            }
        }
    }
}
