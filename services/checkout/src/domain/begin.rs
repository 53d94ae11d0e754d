//! Begins a purchase: the critical section of checkout.
//!
//! A buyer clicks twice, and two requests with the same key arrive at two instances. Both read "no
//! purchase has this key", both save a purchase, and the buyer pays twice. The section is the same
//! under every charge strategy. What differs is the lock around it, and what the write checks:
//! `libs/guard/src/fence.rs` has the SQL. The breakpoints do nothing unless the page runs this
//! request step by step.

use guard::{ClientConnection, fence};
use ticketing_types::CallContext;
use ticketing_types::stepping::Step;

use super::Checkout;
use super::error::CheckoutError;
use super::purchase::Purchase;
use super::stepping::step_of_write;

/// The fault point between the read and the write.
pub const CRITICAL_SECTION: &str = "checkout.critical-section";

/// How the critical section has ended.
pub(super) enum Begun {
    Saved,
    /// The read has found an earlier purchase with this key.
    KeyInUse,
    /// Nothing was written: this request has lost its lock, or another request was first.
    WriteRefused,
}

impl Checkout {
    /// Saves a new purchase, unless its key is in use.
    pub(super) async fn begin(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> Result<Begun, CheckoutError> {
        let order = &purchase.order;
        let strategy = purchase.terms.charge_strategy;

        // 1. Lock the buyer's key. The lock ends with this function, before any other service is called.
        let mut entry =
            client.waits_for(self.guards.enter_charge(strategy, order.lock_name(), self.lock_wait)).await?;
        entry.breakpoint(context, Step::Locked { token: entry.fencing_token() }).await;

        // 2. Read which purchase has this key.
        let earlier = fence::read(&self.store.db, &order.fence_name(), &mut entry).await?;
        let sql_to_show = Some(fence::write_statement(entry.rule));
        entry.breakpoint_with(context, Step::ReadKey { is_used: earlier.is_some() }, sql_to_show).await;

        // 3. Decide. Without a lock, another request can make the same decision at the same moment.
        if earlier.is_some() {
            return Ok(Begun::KeyInUse);
        }
        // An experiment can delay or pause the request here, to make that race likely.
        let fault = self.faults.at(CRITICAL_SECTION, context).scope(order.buyer.as_str());
        entry.between_read_and_write(fault).await.map_err(CheckoutError::Injected)?;

        // 4. Write. If this process was paused and the next holder of the lock has read, `raft`
        //    refuses the write by its token.
        let is_saved = self.store.insert_under(entry.rule, purchase).await?;
        entry.after_write(!is_saved);
        entry.breakpoint_with(context, step_of_write(entry.rule, is_saved), sql_to_show).await;
        Ok(if is_saved { Begun::Saved } else { Begun::WriteRefused })
    }
}
