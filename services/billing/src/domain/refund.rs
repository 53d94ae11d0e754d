//! Full and partial refunds.
//!
//! Billing saves a refund as pending, which reserves its amount, then calls the gateway, and then marks it as
//! done. The client chooses the id, so a retry gets the same response, or repeats the call if its outcome is
//! unknown.
//!
//! Support staff can also refund directly at the gateway. Billing notices that when the gateway rejects an
//! amount, and then copies those refunds from the ledger.

use ticketing_types::billing::{RefundPayment, RefundView};
use ticketing_types::gateway::{self, EntryKind, LedgerEntry};
use ticketing_types::{CallContext, PaymentId};

use super::Payments;
use super::error::PaymentError;
use super::gateway::GatewayError;
use super::payment::primary_row;
use crate::store::{NotReserved, Refund, RefundStatus};

/// The most attempts to refund the remainder, if the gateway keeps reporting less than billing expects.
const ATTEMPTS_MAX: u32 = 3;

/// The result of a successful refund request.
pub(crate) struct RefundOutcome {
    pub(crate) view: RefundView,
    /// `false` if an earlier request executed the refund, or nothing was left to refund.
    pub(crate) is_new: bool,
}

impl Payments {
    /// Refunds an amount, or all that is left. Continues if the client disconnects.
    pub(crate) async fn refund(
        &self,
        context: CallContext,
        id: PaymentId,
        request: RefundPayment,
    ) -> Result<RefundOutcome, PaymentError> {
        let payments = self.clone();
        self.tasks.finish(async move { payments.refund_with_retries(&context, &id, &request).await }).await
    }

    /// Retries a refund of the remainder that turns out to be too large. The rejected attempt has copied the
    /// gateway's own refunds, so the next one computes the remainder anew.
    async fn refund_with_retries(
        &self,
        context: &CallContext,
        id: &PaymentId,
        request: &RefundPayment,
    ) -> Result<RefundOutcome, PaymentError> {
        let wants_remainder = request.amount.is_none();
        let mut attempts = 1;
        loop {
            match self.reserve_and_refund(context, id, request).await {
                Err(PaymentError::OverRefund { .. }) if wants_remainder && attempts < ATTEMPTS_MAX => {
                    attempts += 1;
                }
                // Billing still has money to refund, but the gateway disagrees.
                Err(PaymentError::OverRefund { refundable_minor: 1.. }) if wants_remainder => {
                    let reason = "its ledger has less money for this payment than was captured";
                    return Err(PaymentError::GatewayRefused(reason.to_owned()));
                }
                result => return result,
            }
        }
    }

    async fn reserve_and_refund(
        &self,
        context: &CallContext,
        id: &PaymentId,
        request: &RefundPayment,
    ) -> Result<RefundOutcome, PaymentError> {
        let over_refund = |refundable_minor| PaymentError::OverRefund { refundable_minor };

        // 1. Check the currency. A payment has none if it was voided before any authorization arrived.
        let rows = self.store.find(id).await?;
        let payment = primary_row(&rows).ok_or(PaymentError::NotFound)?;
        let currency = payment.currency.ok_or(over_refund(0))?;
        if request.amount.is_some_and(|amount| amount.currency() != currency) {
            return Err(PaymentError::CurrencyMismatch);
        }

        // 2. Reserve the amount, or find the earlier refund with this id.
        let refund = match self.store.reserve_refund(payment, request, currency).await? {
            Ok(refund) => refund,
            Err(NotReserved::TooMuch { refundable_minor }) => return Err(over_refund(refundable_minor)),
            Err(NotReserved::OthersPending) => return Err(PaymentError::InProgress),
        };

        // 3. An earlier request with this id must have asked for the same amount.
        let is_mismatch = match request.amount {
            Some(amount) => amount != refund.amount,
            // A refund of the remainder leaves nothing refundable.
            None => refund.refundable_minor > 0,
        };
        if is_mismatch {
            return Err(PaymentError::RefundMismatch);
        }

        // 4. Call the gateway, unless it has already decided.
        match refund.status {
            RefundStatus::Done => Ok(RefundOutcome { view: into_view(refund), is_new: false }),
            RefundStatus::Rejected => Err(over_refund(payment.refundable_minor())),
            RefundStatus::Pending => self.send_refund(context, refund).await,
        }
    }

    /// Sends a pending refund to the gateway. Every attempt has the same idempotency key, because the
    /// `Payment-Key` header does not apply to refunds.
    pub(crate) async fn send_refund(
        &self,
        context: &CallContext,
        refund: Refund,
    ) -> Result<RefundOutcome, PaymentError> {
        let key_prefix = format!("{}:refund:", refund.payment_id);
        let build_body = || gateway::Refund {
            key: format!("{key_prefix}{}", refund.refund_id),
            reference: refund.payment_id.clone(),
            amount: refund.amount,
        };

        // A refund takes no lease, so the list of leases to extend is empty.
        match self.post::<_, LedgerEntry>("/v1/refunds", context, &[], build_body).await {
            Ok(entry) => {
                self.store.finish_refund(&refund, Some(&entry.id)).await?;
                Ok(RefundOutcome { view: into_view(refund), is_new: true })
            }
            Err(GatewayError::OverRefund) => {
                // Billing's remainder is too high. Copy the refunds that were made directly at the gateway,
                // which are those without billing's key prefix.
                let mut direct_refunds =
                    self.fetch_ledger(&refund.payment_id).await.map_err(|_| PaymentError::Unknown)?;
                direct_refunds
                    .retain(|entry| entry.kind == EntryKind::Refund && !entry.key.starts_with(&key_prefix));

                self.store.finish_refund(&refund, None).await?;
                let refundable_minor = self.store.copy_refunds(&refund.attempt_id, &direct_refunds).await?;
                Err(PaymentError::OverRefund { refundable_minor })
            }
            Err(GatewayError::KeyReused) => Err(PaymentError::RefundMismatch),
            Err(other) => Err(other.into_retryable(&refund.payment_id)),
        }
    }
}

fn into_view(refund: Refund) -> RefundView {
    RefundView {
        id: refund.refund_id,
        payment_id: refund.payment_id,
        amount: refund.amount,
        refundable_minor: refund.refundable_minor,
    }
}
