//! Begins a payment: the critical section of billing.
//!
//! A request is delivered twice, and the copies arrive at two instances. Both read "this payment does not exist", both save
//! it, and both charge the card. The section is the same under every charge strategy. What differs is the lock around it, and
//! what the write checks: `libs/guard/src/fence.rs` has the SQL.

use guard::{Client, fence};

use super::error::PaymentError;
use super::payment::Payment;
use super::{CRITICAL_SECTION, Payments, Terms};

impl Payments {
    /// Saves a new payment, which this request then sends to the card gateway. Returns `None` if another request has saved
    /// it, or has taken over the lock.
    pub(super) async fn begin(
        &self,
        payment: Payment,
        terms: &Terms,
        client: &Client,
    ) -> Result<Option<Payment>, PaymentError> {
        let (id, strategy) = (payment.payment_id.as_str(), terms.charge_strategy);

        // 1. Lock the payment. The lock ends with this function, so a slow card gateway holds no lock.
        let lock = self.guards.enter_charge(strategy, format!("payment/{id}"), self.lock_wait);
        let mut entry = client.waits_for(lock).await?;

        // 2. Read whether the payment exists.
        let earlier = fence::read(&self.store.db, id, &mut entry).await?;

        // 3. Decide. Without a lock, another request can make the same decision at the same moment.
        if earlier.is_some() {
            return Ok(None);
        }
        entry.between_read_and_write(self.faults.at(CRITICAL_SECTION, &terms.context).scope(id)).await?;

        // 4. Write. If this process was paused and the next holder of the lock has read, `raft` refuses the write by its token.
        let saved = self.store.insert(entry.rule, payment.claimed()).await?;
        entry.after_write(saved.is_none());
        Ok(saved)
    }
}
