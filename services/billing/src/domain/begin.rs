//! Begins a payment: the critical section of billing.
//!
//! A request is delivered twice, and the copies arrive at two instances. Both read "this payment
//! does not exist", both save it, and both charge the card. The section is the same under every
//! charge strategy. What differs is the lock around it, and what the write checks:
//! `libs/guard/src/fence.rs` has the SQL.

use guard::{ClientConnection, fence};

use super::error::PaymentError;
use super::payment::Payment;
use super::{CRITICAL_SECTION, Payments, Terms};

/// How the critical section has ended.
pub(super) enum Begun {
    /// This request has saved the payment, and must now send it to the card gateway.
    Saved(Payment),
    /// The read has found an earlier payment with this id.
    IdInUse,
    /// Nothing was written: this request has lost its lock, or another request was first.
    WriteRefused,
}

impl Payments {
    /// Saves a new payment, unless its id is in use.
    pub(super) async fn begin(
        &self,
        payment: Payment,
        terms: &Terms,
        client: &ClientConnection,
    ) -> Result<Begun, PaymentError> {
        let id = payment.payment_id.as_str();
        let strategy = terms.charge_strategy;

        // 1. Lock the payment. The lock ends with this function, so a slow card gateway holds no lock.
        let lock = self.guards.enter_charge(strategy, format!("payment/{id}"), self.lock_wait);
        let mut entry = client.waits_for(lock).await?;

        // 2. Read whether the payment exists.
        let earlier = fence::read(&self.store.db, id, &mut entry).await?;

        // 3. Decide. Without a lock, another request can make the same decision at the same moment.
        if earlier.is_some() {
            return Ok(Begun::IdInUse);
        }
        // An experiment can delay or pause the request here, to make that race likely.
        entry.between_read_and_write(self.faults.at(CRITICAL_SECTION, &terms.context).scope(id)).await?;

        // 4. Write. If this process was paused and the next holder of the lock has read, `raft`
        //    refuses the write by its token.
        let payment = payment.claimed();
        let write = self.store.insert(entry.rule, &payment).await?;
        entry.after_write(write == fence::Write::Refused);
        match write {
            fence::Write::Saved => Ok(Begun::Saved(payment)),
            fence::Write::Refused => Ok(Begun::WriteRefused),
        }
    }
}
