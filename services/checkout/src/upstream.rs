//! The HTTP requests that checkout sends to inventory and billing.
//!
//! Each function sends one request. A purchase's hold and payment share its id, so the services can
//! deduplicate retries. `domain/steps.rs` decides what a response means for the purchase.

use std::time::Duration;

use serde::de::DeserializeOwned;
use service_core::problem::Problem;
use service_kit::peer::Call;
use service_kit::peer::{CallError, Peer};
use ticketing_types::billing::{
    AuthorizePayment, GATEWAY_REFUSED_FIELD, PaymentIds, PaymentView, RefundPayment, RefundView,
};
use ticketing_types::inventory::{ConfirmedHold, HoldView, PlaceHold};
use ticketing_types::{CallContext, ChargeStrategy, PaymentId, ProblemKind, PurchaseId};

type CallResult<T> = Result<T, CallError>;

/// The kinds of rejection that the saga must distinguish.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RejectionKind {
    /// The service lost its lock, so the database rejected its write's fencing token.
    LockLost,
    /// The hold has expired, was released or does not exist.
    HoldEnded,
    /// The hold has already become tickets.
    HoldConfirmed,
    /// The money is no longer reserved on the card.
    PaymentVoided,
    /// The URL does not lead to the expected route. Another program may be listening there.
    Misrouted,
    /// The payment gateway rejected billing's call. Billing will retry it.
    ByGateway,
    Other,
}

impl RejectionKind {
    /// Classifies a failed call. Returns `None` if it was not rejected, for example after a timeout.
    pub(crate) fn from_error(error: &CallError) -> Option<Self> {
        match error {
            CallError::Rejected { problem, .. } => Some(Self::from_problem(problem)),
            CallError::Unknown { problem: Some(problem), .. }
                if problem.member(GATEWAY_REFUSED_FIELD) == Some(true) =>
            {
                Some(Self::ByGateway)
            }
            CallError::Unknown { .. } | CallError::Busy { .. } | CallError::Unreachable { .. } => None,
        }
    }

    fn from_problem(problem: &Problem) -> Self {
        match ProblemKind::of(problem) {
            Some(ProblemKind::StaleFencingToken) => Self::LockLost,
            Some(ProblemKind::HoldExpired | ProblemKind::HoldClosed | ProblemKind::HoldNotFound) => {
                Self::HoldEnded
            }
            Some(ProblemKind::HoldConfirmed) => Self::HoldConfirmed,
            Some(ProblemKind::PaymentVoided) => Self::PaymentVoided,
            Some(ProblemKind::NotFound | ProblemKind::MethodNotAllowed | ProblemKind::UnknownHost) => {
                Self::Misrouted
            }
            None if problem.has_no_kind() => Self::Misrouted,
            _ => Self::Other,
        }
    }
}

/// The two services, and the context that each request passes on to them.
pub(crate) struct Upstream<'a> {
    pub(crate) inventory: &'a Peer,
    pub(crate) billing: &'a Peer,
    pub(crate) context: &'a CallContext,
}

impl Upstream<'_> {
    /// Reserves the seats. This call has its own timeout, because it may wait for a lock.
    pub(crate) async fn place_hold(
        &self,
        id: &PurchaseId,
        hold: &PlaceHold,
        timeout: Duration,
    ) -> CallResult<HoldView> {
        self.send(self.inventory.put(format!("/v1/holds/{id}")).json(hold).timeout(timeout)).await
    }

    /// Turns the reserved seats into tickets.
    pub(crate) async fn confirm_hold(&self, id: &PurchaseId) -> CallResult<ConfirmedHold> {
        self.send(self.inventory.post(format!("/v1/holds/{id}/confirm"))).await
    }

    pub(crate) async fn release_hold(&self, id: &PurchaseId) -> CallResult<()> {
        self.send(self.inventory.delete(format!("/v1/holds/{id}"))).await
    }

    pub(crate) async fn cancel_tickets(&self, id: &PurchaseId) -> CallResult<()> {
        self.send(self.inventory.post(format!("/v1/holds/{id}/cancel"))).await
    }

    /// Reserves the money on the card.
    pub(crate) async fn authorize(
        &self,
        id: &PurchaseId,
        payment: &AuthorizePayment,
    ) -> CallResult<PaymentView> {
        self.send(self.billing.put(format!("/v1/payments/{id}")).json(payment)).await
    }

    pub(crate) async fn payment(&self, id: &PurchaseId) -> CallResult<PaymentView> {
        self.send(self.billing.get(format!("/v1/payments/{id}"))).await
    }

    /// Takes the money that is reserved on the card.
    pub(crate) async fn capture(&self, id: &PurchaseId) -> CallResult<PaymentView> {
        self.send(self.billing.post(format!("/v1/payments/{id}/capture"))).await
    }

    /// Captures a batch of payments, and returns the ids of those that succeeded.
    pub(crate) async fn capture_all(&self, payment_ids: Vec<PaymentId>) -> CallResult<PaymentIds> {
        self.send(self.billing.post("/v1/captures").json(&PaymentIds { payment_ids })).await
    }

    /// Releases the money that is reserved on the card.
    ///
    /// This must work while the lock cluster is down, so it replaces the charge strategy `raft` with
    /// `unique`, which takes no lock. The two are safe to mix (decision 0024).
    pub(crate) async fn void(&self, id: &PurchaseId) -> CallResult<PaymentView> {
        let mut context = self.context.clone();
        if context.charge_strategy == Some(ChargeStrategy::Raft) {
            context.charge_strategy = Some(ChargeStrategy::Unique);
        }
        let without_lock = Upstream { context: &context, ..*self };
        without_lock.send(self.billing.post(format!("/v1/payments/{id}/void"))).await
    }

    pub(crate) async fn refund(&self, id: &PurchaseId, refund: &RefundPayment) -> CallResult<RefundView> {
        self.send(self.billing.post(format!("/v1/payments/{id}/refunds")).json(refund)).await
    }

    async fn send<T: DeserializeOwned>(&self, call: Call<'_>) -> CallResult<T> {
        let response = call.context(self.context).send().await?;
        Ok(response.body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_rejection_is_detected_by_its_field_not_its_message() {
        let classify = |problem: Problem| {
            RejectionKind::from_error(&CallError::Unknown {
                peer: "billing",
                reason: problem.to_string(),
                problem: Some(problem),
            })
        };
        let unknown = ProblemKind::PaymentUnknown.problem();
        let with_field = unknown.clone().with("gateway_refused", true);
        let with_message = unknown.detail("the payment gateway rejected the call");

        assert_eq!(classify(with_field), Some(RejectionKind::ByGateway));
        assert_eq!(classify(with_message), None);
    }
}
