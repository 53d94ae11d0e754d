//! Begins a purchase: the critical section of checkout.
//!
//! A buyer clicks twice, and two requests with the same idempotency key arrive at two instances. Both read
//! "no purchase has this key", both save a purchase, and the buyer pays twice. The section is the same under
//! every charge strategy. Only the lock around it and the write's check differ: `libs/guard/src/fence.rs` has
//! the SQL.
//!
//! You can skip the `observer` calls. They take measurements, and let a demonstration pause the request or
//! inject a fault.

use guard::{ClientConnection, ObservedSection, Observer, fence};
use ticketing_types::CallContext;
use ticketing_types::stepping::Step;

use super::Checkout;
use super::error::CheckoutError;
use super::purchase::Purchase;

/// The fault point between the read and the write.
pub const CRITICAL_SECTION: &str = "checkout.critical-section";

const SECTION: ObservedSection = ObservedSection {
    fault_point: CRITICAL_SECTION,
    has_breakpoints: true,
    write_statement: fence::write_statement,
};

/// The outcome of the critical section.
pub(super) enum BeginOutcome {
    Saved,
    /// The read found an earlier purchase with this key.
    KeyInUse,
    /// Nothing was written: this request lost its lock, or another request wrote first.
    WriteRejected,
}

impl Checkout {
    /// Saves a new purchase, unless its key is in use.
    pub(super) async fn begin(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> Result<BeginOutcome, CheckoutError> {
        let order = &purchase.order;
        let strategy = purchase.terms.charge_strategy;
        let mut observer = Observer::new(SECTION, &self.faults, context, order.buyer.as_str());

        // 1. Lock the buyer's key. Its release starts on return, before any other service is called.
        let lock = self.guards.enter_charge(strategy, order.lock_name(), self.lock_wait);
        let mut entry = client.waits_for(lock).await?;
        observer.after_lock(&mut entry).await;

        // 2. Read which purchase has this key.
        let earlier = fence::read(&self.store.db, &order.fence_name(), &mut entry).await?;
        observer.after_read(&mut entry, Step::ReadKey { is_used: earlier.is_some() }).await;

        // 3. Decide.
        if earlier.is_some() {
            return Ok(BeginOutcome::KeyInUse);
        }
        observer.after_decision(&mut entry).await.map_err(CheckoutError::Injected)?;

        // The race is here: without a lock, another request may have used the key since step 2.

        // 4. Write. If this process was paused and the next lock holder has read, `raft` rejects the write by
        //    its fencing token.
        let write = self.store.write_purchase(entry.rule, purchase).await?;
        observer.after_write(&mut entry, &write).await;

        match write {
            fence::Write::Saved => Ok(BeginOutcome::Saved),
            fence::Write::Rejected => Ok(BeginOutcome::WriteRejected),
        }
    }
}
