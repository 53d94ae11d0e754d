//! Refunds.
//!
//! A refund is written first, which reserves its amount; then the card gateway is called; then the
//! refund is done. The client chooses the id, so a retry gets the same answer, and repeats the call
//! if its outcome is unknown.

use ticketing_types::billing::{RefundPayment, RefundView};
use ticketing_types::gateway::{self, LedgerEntry};
use ticketing_types::{CallContext, PaymentId};

use super::Payments;
use super::error::PaymentError;
use super::payment::leading;
use crate::store::{Refund, RefundStatus};

/// The refund, and whether this request has made it (`false`: an earlier one did, or nothing was
/// left to refund).
type Refunded = Result<(RefundView, bool), PaymentError>;

impl Payments {
    /// Refunds an amount, or all that is left. Continues if the client disconnects.
    pub(crate) async fn refund(
        &self,
        context: CallContext,
        id: PaymentId,
        request: RefundPayment,
    ) -> Refunded {
        let this = self.clone();
        self.tasks.finish(async move { this.reserve_and_refund(&context, &id, &request).await }).await
    }

    async fn reserve_and_refund(
        &self,
        context: &CallContext,
        id: &PaymentId,
        request: &RefundPayment,
    ) -> Refunded {
        let rows = self.store.find(id).await?;
        let payment = leading(&rows).ok_or(PaymentError::NotFound)?;
        let over_refund = |refundable_minor| PaymentError::OverRefund { refundable_minor };
        let currency = payment.currency.ok_or(over_refund(0))?;
        if request.amount.is_some_and(|amount| amount.currency() != currency) {
            return Err(PaymentError::CurrencyMismatch);
        }
        let refund = self.store.reserve_refund(payment, request, currency).await?.map_err(over_refund)?;
        if request.amount.is_some_and(|amount| amount != refund.amount) {
            return Err(PaymentError::RefundMismatch);
        }
        match refund.status {
            RefundStatus::Done => Ok((view(refund), false)),
            RefundStatus::Refused => Err(over_refund(payment.refundable_minor())),
            RefundStatus::Pending => self.settle_refund(context, refund).await,
        }
    }

    /// Calls the gateway for a refund that is reserved. The key is always stable: `Payment-Key` is
    /// about charges only.
    pub(crate) async fn settle_refund(&self, context: &CallContext, refund: Refund) -> Refunded {
        let call = || gateway::Refund {
            key: format!("{}:refund:{}", refund.payment_id, refund.refund_id),
            reference: refund.payment_id.clone(),
            amount: refund.amount,
        };
        match self.post::<_, LedgerEntry>("/v1/refunds", context, &[], call).await {
            Ok(entry) => {
                self.store.end_refund(&refund, Some(&entry.id)).await?;
                Ok((view(refund), true))
            }
            Err(error) if error.slug() == "over-refund" => {
                self.store.end_refund(&refund, None).await?;
                Err(PaymentError::OverRefund { refundable_minor: refund.refundable_minor })
            }
            Err(_) => Err(PaymentError::Unknown),
        }
    }
}

fn view(refund: Refund) -> RefundView {
    RefundView {
        id: refund.refund_id,
        payment_id: refund.payment_id,
        amount: refund.amount,
        refundable_minor: refund.refundable_minor,
    }
}
