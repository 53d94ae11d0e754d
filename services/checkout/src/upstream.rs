//! The HTTP requests that checkout sends to inventory and billing.
//!
//! Each function sends one request. The hold and the payment of a purchase have its id, so the service
//! recognizes a request that is sent again. `domain/steps.rs` decides what an answer means for the purchase.

use std::time::Duration;

use serde::de::DeserializeOwned;
use service_kit::peer::Call;
use service_kit::{CallError, Peer, Problem};
use ticketing_types::billing::{
    AuthorizePayment, GATEWAY_REFUSED_FIELD, PaymentIds, PaymentView, RefundPayment, RefundView,
};
use ticketing_types::inventory::{ConfirmedHold, HoldView, PlaceHold};
use ticketing_types::{CallContext, ChargeStrategy, PaymentId, ProblemKind, PurchaseId};

type CallResult<T> = Result<T, CallError>;

/// Why a service has refused a request, as far as a purchase must tell the reasons apart.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    LockLost,
    HoldEnded,
    HoldConfirmed,
    PaymentVoided,
    /// The answer is not about the request, but about its address. Another program may be there.
    Misrouted,
    /// Billing could not do it, because the card gateway has refused. Billing itself will try again.
    ByGateway,
    Other,
}

impl Refusal {
    pub(crate) fn of(error: &CallError) -> Option<Self> {
        match error {
            CallError::Refused { problem, .. } => Some(Self::of_problem(problem)),
            CallError::Unknown { answer: Some(problem), .. }
                if problem.member(GATEWAY_REFUSED_FIELD) == Some(true) =>
            {
                Some(Self::ByGateway)
            }
            CallError::Unknown { .. } | CallError::Busy { .. } | CallError::Unreachable { .. } => None,
        }
    }

    fn of_problem(problem: &Problem) -> Self {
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
    pub(crate) async fn place_hold(
        &self,
        id: &PurchaseId,
        hold: &PlaceHold,
        timeout: Duration,
    ) -> CallResult<HoldView> {
        self.send(self.inventory.put(format!("/v1/holds/{id}")).json(hold).timeout(timeout)).await
    }

    pub(crate) async fn confirm_hold(&self, id: &PurchaseId) -> CallResult<ConfirmedHold> {
        self.send(self.inventory.post(format!("/v1/holds/{id}/confirm"))).await
    }

    pub(crate) async fn release_hold(&self, id: &PurchaseId) -> CallResult<()> {
        self.send(self.inventory.delete(format!("/v1/holds/{id}"))).await
    }

    pub(crate) async fn cancel_tickets(&self, id: &PurchaseId) -> CallResult<()> {
        self.send(self.inventory.post(format!("/v1/holds/{id}/cancel"))).await
    }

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

    pub(crate) async fn capture(&self, id: &PurchaseId) -> CallResult<PaymentView> {
        self.send(self.billing.post(format!("/v1/payments/{id}/capture"))).await
    }

    /// Returns those of the payments that are captured now.
    pub(crate) async fn capture_all(&self, payment_ids: Vec<PaymentId>) -> CallResult<PaymentIds> {
        self.send(self.billing.post("/v1/captures").json(&PaymentIds { payment_ids })).await
    }

    /// Releases the money that is reserved on the card.
    ///
    /// This must also work while the lock cluster is down. So it asks for the charge strategy `unique`,
    /// which takes no lock, in place of `raft`. The two are correct together (decision 0024).
    pub(crate) async fn void(&self, id: &PurchaseId) -> CallResult<PaymentView> {
        let mut context = self.context.clone();
        if context.charge_strategy == Some(ChargeStrategy::Raft) {
            context.charge_strategy = Some(ChargeStrategy::Unique);
        }
        Upstream { context: &context, ..*self }
            .send(self.billing.post(format!("/v1/payments/{id}/void")))
            .await
    }

    pub(crate) async fn refund(&self, id: &PurchaseId, refund: &RefundPayment) -> CallResult<RefundView> {
        self.send(self.billing.post(format!("/v1/payments/{id}/refunds")).json(refund)).await
    }

    async fn send<T: DeserializeOwned>(&self, call: Call<'_>) -> CallResult<T> {
        Ok(call.context(self.context).send().await?.body)
    }
}

#[cfg(test)]
mod tests {
    use ticketing_types::billing::GATEWAY_HAS_REFUSED;

    use super::*;

    #[test]
    fn a_refusal_of_the_card_gateway_is_known_by_its_field_and_not_by_its_words() {
        let refusal_of = |problem: Problem| {
            Refusal::of(&CallError::Unknown {
                peer: "billing",
                reason: problem.to_string(),
                answer: Some(problem),
            })
        };
        let unknown = ProblemKind::PaymentUnknown.problem();
        assert_eq!(refusal_of(unknown.clone().with("gateway_refused", true)), Some(Refusal::ByGateway));
        assert_eq!(refusal_of(unknown.detail(GATEWAY_HAS_REFUSED)), None);
    }
}
