//! The statuses of a payment, and what each request does to them. Pure: no clock, no database, no network.
//!
//! ```text
//!                ┌────────────► declined
//!  authorizing ──┤
//!                └─► authorized ──► capturing ──► captured
//!       │                │
//!       └────► voiding ◄─┘
//!                 └─► voided
//! ```
//!
//! The diagram shows the usual paths. `calls.rs` has three more. If the gateway has already voided the
//! payment, `authorizing` or `capturing` becomes `voided`. If it has already taken the money, `voiding` can
//! become `capturing`.
//!
//! `authorizing`, `capturing` and `voiding` are written before the gateway is called, and mean that the
//! outcome is unknown. A client's retry or the reconciler then repeats the call.

use ticketing_types::billing::{AuthorizePayment, PaymentStatus, PaymentView};
use ticketing_types::{Buyer, Card, Currency, Money, PaymentId};
use timestamp::Timestamp;

use super::error::PaymentError;
use super::lease;

/// The stored status of a payment's row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Authorizing,
    Authorized,
    Capturing,
    Captured,
    Voiding,
    Voided,
    Declined,
}

ticketing_types::text_column!(Status {
    Authorizing = "authorizing",
    Authorized = "authorized",
    Capturing = "capturing",
    Captured = "captured",
    Voiding = "voiding",
    Voided = "voided",
    Declined = "declined",
});

impl Status {
    /// The status that other services see. A step shows only once its outcome is known, so a capture in
    /// progress is still `Authorized`. The exception is a void in progress: it is already `Voided`, because
    /// billing rejects any request to capture it.
    pub(crate) fn public(self) -> PaymentStatus {
        match self {
            Self::Authorizing => PaymentStatus::Authorizing,
            Self::Authorized | Self::Capturing => PaymentStatus::Authorized,
            Self::Captured => PaymentStatus::Captured,
            Self::Voiding | Self::Voided => PaymentStatus::Voided,
            Self::Declined => PaymentStatus::Declined,
        }
    }
}

/// A row of the table `payment`. A payment has one row. A race without a lock can leave several.
#[derive(Debug, Clone, PartialEq, sqlx::FromRow)]
pub(crate) struct Payment {
    /// The id of this row.
    pub(crate) attempt_id: String,
    pub(crate) payment_id: PaymentId,
    /// `None`, like the next three fields, if a void arrived before any authorization.
    pub(crate) buyer: Option<Buyer>,
    pub(crate) card: Option<Card>,
    /// In the currency's minor unit, such as cents.
    pub(crate) amount_minor: Option<i64>,
    pub(crate) currency: Option<Currency>,
    pub(crate) status: Status,
    /// The id of the authorization's entry in the gateway's ledger.
    pub(crate) authorization_id: Option<String>,
    pub(crate) captured_minor: i64,
    /// Includes pending refunds.
    pub(crate) refunded_minor: i64,
    /// Lets an update detect that the row has changed since it was read.
    pub(crate) version: i64,
    /// The lease expiry. Until then, a task may be calling the gateway for this row.
    pub(crate) claimed_until: Option<Timestamp>,
    pub(crate) created_at: Timestamp,
}

impl Payment {
    /// The original authorization request, or `None` if a void arrived first.
    pub(crate) fn request(&self) -> Option<AuthorizePayment> {
        let amount = Money::new(self.amount_minor?, self.currency?).ok()?;
        Some(AuthorizePayment { buyer: self.buyer.clone()?, amount, card: self.card? })
    }

    pub(crate) fn refundable_minor(&self) -> i64 {
        self.captured_minor - self.refunded_minor
    }

    /// Returns the payment as the API shows it.
    pub(crate) fn view(&self) -> PaymentView {
        PaymentView {
            id: self.payment_id.clone(),
            status: self.status.public(),
            buyer: self.buyer.clone(),
            amount: self.request().map(|request| request.amount),
            refunded_minor: self.refunded_minor,
            created_at: self.created_at,
        }
    }
}

/// Selects the row that represents the payment if a race has left several. A capture takes precedence over a
/// void, and a void over an authorization.
pub(crate) fn primary_row(rows: &[Payment]) -> Option<&Payment> {
    rows.iter().min_by_key(|row| match row.status {
        Status::Captured => 0,
        Status::Capturing => 1,
        Status::Voided => 2,
        Status::Voiding => 3,
        Status::Authorized => 4,
        Status::Authorizing => 5,
        Status::Declined => 6,
    })
}

/// What a request, or the reconciler, wants to do with a payment.
#[derive(Debug, Clone)]
pub(crate) enum Operation {
    Authorize(AuthorizePayment),
    Capture,
    Void,
    /// Repeats the gateway call for a row whose outcome is unknown.
    Reconcile {
        attempt_id: String,
    },
}

/// What a request does next.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Next {
    /// The work is already done: respond with this row.
    Respond(Payment),
    /// Insert the payment's first row, then call the gateway.
    Create,
    /// Write this status to the row, then call the gateway.
    Write(Payment, Status),
}

impl Operation {
    /// Decides what to do with a payment that has these rows.
    pub(crate) fn next(&self, rows: &[Payment], now: Timestamp) -> Result<Next, PaymentError> {
        use Operation::{Authorize, Capture, Reconcile, Void};
        use Status::{Authorized, Authorizing, Captured, Capturing, Declined, Voided, Voiding};

        // 1. Find the row. Only an authorization or a void can create one.
        let row = match self {
            Reconcile { attempt_id } => rows.iter().find(|row| row.attempt_id == *attempt_id),
            _ => primary_row(rows),
        };
        let Some(row) = row else {
            return match self {
                Authorize(_) | Void => Ok(Next::Create),
                Capture | Reconcile { .. } => Err(PaymentError::NotFound),
            };
        };

        // 2. A second authorization must be an exact retry of the first.
        if let Authorize(request) = self {
            match row.request() {
                None => return Err(PaymentError::Voided),
                Some(first) if first != *request => return Err(PaymentError::Mismatch),
                Some(_) => {}
            }
        }

        // 3. Choose the call to the gateway, unless the work is already done or is not allowed.
        let status = match (self, row.status) {
            (Authorize(_), Authorized | Capturing | Captured)
            | (Capture, Captured)
            | (Void, Voided | Declined)
            | (Reconcile { .. }, Authorized | Captured | Voided | Declined) => {
                return Ok(Next::Respond(row.clone()));
            }
            (Authorize(_), Authorizing) => Authorizing,
            // A void during a capture is too late, because the money may already be taken. It repeats the
            // capture to find out, and is rejected with `Captured` if that succeeds.
            (Capture, Authorized | Capturing) | (Void, Capturing) => Capturing,
            // A void skips the lease check below. It can safely overtake an authorization in flight, because
            // the gateway rejects authorizations after a void.
            (Void, Authorizing | Authorized) => return Ok(Next::Write(row.clone(), Voiding)),
            // Repeat the call whose outcome is unknown.
            (Void, Voiding) | (Reconcile { .. }, Authorizing | Capturing | Voiding) => row.status,
            (Void, Captured) => return Err(PaymentError::Captured),
            (Capture, Authorizing) => return Err(PaymentError::NotAuthorized),
            (Authorize(_) | Capture, Declined) => return Err(PaymentError::Declined),
            (Authorize(_) | Capture, Voiding | Voided) => return Err(PaymentError::Voided),
        };

        // 4. Do not call the gateway while another request holds the lease.
        if row.claimed_until.is_some_and(|expiry| lease::is_valid(expiry, now)) {
            return Err(PaymentError::InProgress);
        }
        Ok(Next::Write(row.clone(), status))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::time::Duration;

    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;
    pub(crate) const ALL_STATUSES: [Status; 7] = [
        Status::Authorizing,
        Status::Authorized,
        Status::Capturing,
        Status::Captured,
        Status::Voiding,
        Status::Voided,
        Status::Declined,
    ];

    fn authorize(card: Card) -> Operation {
        let request = row(Status::Authorizing).request().expect("a payment that was requested");
        Operation::Authorize(AuthorizePayment { card, ..request })
    }

    /// Returns an unclaimed row for Alice's payment of 5.00 EUR.
    pub(crate) fn row(status: Status) -> Payment {
        Payment {
            attempt_id: "a-1".into(),
            payment_id: PaymentId::parse("p-1").expect("an id"),
            buyer: Some(Buyer::parse("alice").expect("a buyer")),
            card: Some(Card::CardOk),
            amount_minor: Some(500),
            currency: Some(Currency::parse("EUR").expect("a code")),
            status,
            authorization_id: None,
            captured_minor: 0,
            refunded_minor: 0,
            version: 0,
            claimed_until: None,
            created_at: NOW,
        }
    }

    /// Returns a short label for the decision, to keep the table below readable.
    fn label(operation: &Operation, rows: &[Payment], now: Timestamp) -> &'static str {
        match operation.next(rows, now) {
            Ok(Next::Respond(_)) => "respond",
            Ok(Next::Create) => "create",
            Ok(Next::Write(_, Status::Authorizing)) => "authorize",
            Ok(Next::Write(_, Status::Capturing)) => "capture",
            Ok(Next::Write(_, _)) => "void",
            Err(PaymentError::Voided) => "voided",
            Err(PaymentError::Declined) => "declined",
            Err(PaymentError::Captured) => "captured",
            Err(PaymentError::NotAuthorized) => "not authorized",
            Err(PaymentError::NotFound) => "not found",
            Err(PaymentError::Mismatch) => "mismatch",
            Err(PaymentError::InProgress) => "in progress",
            Err(_) => "something else",
        }
    }

    #[test]
    fn each_operation_has_a_defined_result_in_each_status() {
        let operations = [authorize(Card::CardOk), Operation::Capture, Operation::Void];
        // A status, and the decision for each of the three operations.
        let cases = [
            (Status::Authorizing, ["authorize", "not authorized", "void"]),
            (Status::Authorized, ["respond", "capture", "void"]),
            (Status::Capturing, ["respond", "capture", "capture"]),
            (Status::Captured, ["respond", "respond", "captured"]),
            (Status::Voiding, ["voided", "voided", "void"]),
            (Status::Voided, ["voided", "voided", "respond"]),
            (Status::Declined, ["declined", "declined", "respond"]),
        ];
        for (status, expected) in cases {
            let rows = [row(status)];
            let decisions = operations.each_ref().map(|operation| label(operation, &rows, NOW));
            assert_eq!(decisions, expected, "{status:?}");
        }

        let decisions_without_row = operations.map(|operation| label(&operation, &[], NOW));
        assert_eq!(decisions_without_row, ["create", "not found", "create"]);
    }

    #[test]
    fn a_gateway_call_is_not_repeated_until_its_lease_expires() {
        let expiry = NOW + Duration::from_secs(1);
        let claimed = |status| [Payment { claimed_until: Some(expiry), ..row(status) }];
        let authorize = authorize(Card::CardOk);
        let authorizing = claimed(Status::Authorizing);

        assert_eq!(label(&authorize, &authorizing, NOW), "in progress");
        assert_eq!(label(&authorize, &authorizing, expiry), "authorize");
        assert_eq!(
            label(&Operation::Void, &authorizing, NOW),
            "void",
            "a void does not wait for an authorization in progress"
        );
        assert_eq!(label(&Operation::Capture, &claimed(Status::Capturing), NOW), "in progress");
        assert_eq!(label(&Operation::Void, &claimed(Status::Capturing), NOW), "in progress");
    }

    #[test]
    fn an_extended_lease_is_held_but_one_from_before_a_clock_change_is_not() {
        for (seconds, expected) in [(16, "in progress"), (3600, "capture")] {
            let claimed_until = Some(NOW + Duration::from_secs(seconds));
            let rows = [Payment { claimed_until, ..row(Status::Capturing) }];
            assert_eq!(label(&Operation::Capture, &rows, NOW), expected, "{seconds} s");
        }
    }

    #[test]
    fn the_reconciler_continues_its_own_row_of_a_duplicated_payment() {
        let rows = [row(Status::Captured), Payment { attempt_id: "a-2".into(), ..row(Status::Voiding) }];
        assert_eq!(label(&Operation::Reconcile { attempt_id: "a-2".into() }, &rows, NOW), "void");
    }

    #[test]
    fn another_body_is_a_mismatch_in_every_status() {
        let other_card = authorize(Card::CardSlow);
        for status in ALL_STATUSES {
            assert_eq!(label(&other_card, &[row(status)], NOW), "mismatch", "{status:?}");
        }

        let voided_before_authorization = Payment { buyer: None, ..row(Status::Voided) };
        assert_eq!(label(&other_card, &[voided_before_authorization], NOW), "voided");
    }

    #[test]
    fn a_captured_row_takes_precedence_over_duplicate_rows() {
        let rows = [row(Status::Authorizing), row(Status::Authorized), row(Status::Captured)];
        assert_eq!(primary_row(&rows).map(|row| row.status), Some(Status::Captured));
        assert_eq!(primary_row(&rows[..2]).map(|row| row.status), Some(Status::Authorized));
    }
}
