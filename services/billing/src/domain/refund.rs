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

/// The refund, and whether this request executed it (`false` if an earlier one did, or nothing was left to
/// refund).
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
        let refunding = async move {
            let mut attempts = 1;
            loop {
                match this.reserve_and_refund(&context, &id, &request).await {
                    Err(PaymentError::OverRefund { .. })
                        if request.amount.is_none() && attempts < ATTEMPTS_MAX =>
                    {
                        attempts += 1
                    }
                    Err(PaymentError::OverRefund { refundable_minor: 1.. }) if request.amount.is_none() => {
                        let why = "its ledger has less money for this payment than was captured";
                        return Err(PaymentError::GatewayRefused(why.to_owned()));
                    }
                    refunded => return refunded,
                }
            }
        };
        self.tasks.finish(refunding).await
    }

    async fn reserve_and_refund(
        &self,
        context: &CallContext,
        id: &PaymentId,
        request: &RefundPayment,
    ) -> Refunded {
        let rows = self.store.find(id).await?;
        let payment = primary_row(&rows).ok_or(PaymentError::NotFound)?;
        let over_refund = |refundable_minor| PaymentError::OverRefund { refundable_minor };
        let currency = payment.currency.ok_or(over_refund(0))?;
        if request.amount.is_some_and(|amount| amount.currency() != currency) {
            return Err(PaymentError::CurrencyMismatch);
        }
        let refund =
            self.store.reserve_refund(payment, request, currency).await?.map_err(|why| match why {
                NotReserved::TooMuch(left) => over_refund(left),
                NotReserved::OthersPending => PaymentError::InProgress,
            })?;
        // An earlier request with this id may have asked for something else.
        let is_mismatch = match request.amount {
            Some(amount) => amount != refund.amount,
            None => refund.refundable_minor > 0,
        };
        if is_mismatch {
            return Err(PaymentError::RefundMismatch);
        }
        match refund.status {
            RefundStatus::Done => Ok((view(refund), false)),
            RefundStatus::Refused => Err(over_refund(payment.refundable_minor())),
            RefundStatus::Pending => self.send_refund(context, refund).await,
        }
    }

    /// Sends a pending refund to the gateway. Its idempotency key is always stable, because `Payment-Key`
    /// does not apply to refunds.
    pub(crate) async fn send_refund(&self, context: &CallContext, refund: Refund) -> Refunded {
        let key_prefix = format!("{}:refund:", refund.payment_id);
        let call = || gateway::Refund {
            key: format!("{key_prefix}{}", refund.refund_id),
            reference: refund.payment_id.clone(),
            amount: refund.amount,
        };
        match self.post::<_, LedgerEntry>("/v1/refunds", context, &[], call).await {
            Ok(entry) => {
                self.store.finish_refund(&refund, Some(&entry.id)).await?;
                Ok((view(refund), true))
            }
            Err(GatewayError::OverRefund) => {
                let mut outside =
                    self.ledger_of(&refund.payment_id).await.map_err(|_| PaymentError::Unknown)?;
                outside
                    .retain(|entry| entry.kind == EntryKind::Refund && !entry.key.starts_with(&key_prefix));
                self.store.finish_refund(&refund, None).await?;
                let refundable_minor = self.store.copy_refunds(&refund.attempt_id, &outside).await?;
                Err(PaymentError::OverRefund { refundable_minor })
            }
            Err(GatewayError::KeyReused) => Err(PaymentError::RefundMismatch),
            Err(other) => Err(other.into_retryable(&refund.payment_id)),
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
