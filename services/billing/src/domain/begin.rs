//! Begins a payment: the critical section of billing.
//!
//! A request is delivered twice, and the copies arrive at two instances. Both read "this payment does not
//! exist", both save it, and both charge the card. The section is the same under every charge strategy. Only
//! the lock around it and the write's check differ: `libs/guard/src/fence.rs` has the SQL.
//!
//! You can skip the `observer` calls. They take measurements, and let a demonstration pause the request or
//! inject a fault.

use guard::{ClientConnection, ObservedSection, Observer, fence};
use ticketing_types::stepping::Step;

use super::error::PaymentError;
use super::payment::Payment;
use super::{CRITICAL_SECTION, Payments, Terms};

/// Describes this critical section to its [`Observer`].
const SECTION: ObservedSection = ObservedSection {
    fault_point: CRITICAL_SECTION,
    has_breakpoints: false,
    write_statement: fence::write_statement,
};

/// The outcome of the critical section.
pub(super) enum BeginOutcome {
    /// This request saved the payment, and must now send it to the payment gateway.
    Saved(Payment),
    /// The read found an earlier payment with this id.
    IdInUse,
    /// Nothing was written: this request lost its lock, or another request wrote first.
    WriteRejected,
}

impl Payments {
    /// Saves a new payment, unless its id is in use.
    pub(super) async fn begin(
        &self,
        payment: Payment,
        terms: &Terms,
        client: &ClientConnection,
    ) -> Result<BeginOutcome, PaymentError> {
        let id = payment.payment_id.clone();
        let strategy = terms.charge_strategy;
        let mut observer = Observer::new(SECTION, &self.faults, &terms.context, id.as_str());

        // 1. Lock the payment. `entry` holds the lock. Its release starts on return, so a slow gateway does
        //    not keep the payment locked.
        let lock = self.guards.enter_charge(strategy, format!("payment/{id}"), self.lock_wait);
        let mut entry = client.waits_for(lock).await?;
        observer.after_lock(&mut entry).await;

        // 2. Read whether the payment exists.
        let earlier = fence::read(&self.store.db, id.as_str(), &mut entry).await?;
        observer.after_read(&mut entry, Step::ReadKey { is_used: earlier.is_some() }).await;

        // 3. Decide.
        if earlier.is_some() {
            return Ok(BeginOutcome::IdInUse);
        }
        observer.after_decision(&mut entry).await?;

        // The race is here: without a lock, another request may have saved the payment since step 2.

        // 4. Write. If this process was paused and the next lock holder has read, `raft` rejects the write by
        //    its fencing token.
        let payment = payment.claimed();
        let write = self.store.insert(entry.rule, &payment).await?;
        observer.after_write(&mut entry, &write).await;

        match write {
            fence::Write::Saved => Ok(BeginOutcome::Saved(payment)),
            fence::Write::Rejected => Ok(BeginOutcome::WriteRejected),
        }
    }
}
