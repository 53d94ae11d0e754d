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
//! The diagram shows the usual paths. The gateway's answer can force three more (`calls.rs`). If it has
//! already closed the payment, `authorizing` or `capturing` becomes `voided`. If it has already taken
//! the money, `voiding` becomes `capturing`.
//!
//! `authorizing`, `capturing` and `voiding` are written before the card gateway is called. They
//! mean that the outcome is unknown. A retry of the client, or the settling worker, then repeats
//! the call.

use chrono::{DateTime, Utc};
use ticketing_types::billing::{AuthorizePayment, Card, PaymentStatus, PaymentView};
use ticketing_types::{Buyer, Currency, Money, PaymentId};

use super::error::PaymentError;
use super::lease;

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
    /// The status for other services, which see a step when its outcome is known. So a capture in
    /// progress is still an authorization. The exception is a void in progress: it already counts
    /// as a void, because billing refuses a request to capture it.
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
    pub(crate) buyer: Option<Buyer>,
    pub(crate) card: Option<Card>,
    pub(crate) amount_minor: Option<i64>,
    pub(crate) currency: Option<Currency>,
    pub(crate) status: Status,
    pub(crate) authorization_id: Option<String>,
    pub(crate) captured_minor: i64,
    pub(crate) refunded_minor: i64,
    pub(crate) version: i64,
    /// Until then another request is calling the card gateway for this row.
    pub(crate) claimed_until: Option<DateTime<Utc>>,
    pub(crate) created_at: DateTime<Utc>,
}

impl Payment {
    /// The request that began the payment; `None` if it was voided before.
    pub(crate) fn request(&self) -> Option<AuthorizePayment> {
        let amount = Money::new(self.amount_minor?, self.currency?).ok()?;
        Some(AuthorizePayment { buyer: self.buyer.clone()?, amount, card: self.card? })
    }

    pub(crate) fn refundable_minor(&self) -> i64 {
        self.captured_minor - self.refunded_minor
    }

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

/// Selects the row that counts for the payment if a race has left several: first where money was
/// captured, then where the payment was closed, then where money is reserved.
pub(crate) fn leading(rows: &[Payment]) -> Option<&Payment> {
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

#[derive(Debug, Clone)]
pub(crate) enum Operation {
    Authorize(AuthorizePayment),
    Capture,
    Void,
    /// Repeats the call to the card gateway for a row whose outcome is unknown.
    Settle {
        attempt_id: String,
    },
}

/// What a request does next.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Next {
    /// Nothing: this is the answer.
    Answer(Payment),
    /// Writes the first row of the payment, and calls the card gateway.
    Create,
    /// Writes this status to the row, and calls the card gateway.
    Write(Payment, Status),
}

impl Operation {
    /// Decides what to do with a payment that has these rows.
    pub(crate) fn next(&self, rows: &[Payment], now: DateTime<Utc>) -> Result<Next, PaymentError> {
        use Operation::{Authorize, Capture, Settle, Void};
        use Status::{Authorized, Authorizing, Captured, Capturing, Declined, Voided, Voiding};

        // 1. Find the row. Only an authorization or a void can create one.
        let row = match self {
            Settle { attempt_id } => rows.iter().find(|row| row.attempt_id == *attempt_id),
            _ => leading(rows),
        };
        let Some(row) = row else {
            return match self {
                Authorize(_) | Void => Ok(Next::Create),
                Capture | Settle { .. } => Err(PaymentError::NotFound),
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
            | (Settle { .. }, Authorized | Captured | Voided | Declined) => {
                return Ok(Next::Answer(row.clone()));
            }
            (Authorize(_), Authorizing) => Authorizing,
            // A void that meets an open capture is too late: the money may be taken already. It repeats
            // the capture to find out. If the money is taken, the void is then refused as `Captured`.
            (Capture, Authorized | Capturing) | (Void, Capturing) => Capturing,
            // A void may overtake an authorization that another request has claimed: the gateway
            // closes the payment's id, so their order does not matter.
            (Void, Authorizing | Authorized) => return Ok(Next::Write(row.clone(), Voiding)),
            // Repeat the call whose outcome is unknown.
            (Void, Voiding) | (Settle { .. }, Authorizing | Capturing | Voiding) => row.status,
            (Void, Captured) => return Err(PaymentError::Captured),
            (Capture, Authorizing) => return Err(PaymentError::NotAuthorized),
            (Authorize(_) | Capture, Declined) => return Err(PaymentError::Declined),
            (Authorize(_) | Capture, Voiding | Voided) => return Err(PaymentError::Voided),
        };

        // 4. Do not call while another request does.
        if row.claimed_until.is_some_and(|end| lease::is_valid(end, now)) {
            return Err(PaymentError::InProgress);
        }
        Ok(Next::Write(row.clone(), status))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::time::Duration;

    use super::*;

    const NOW: DateTime<Utc> = DateTime::UNIX_EPOCH;
    const ALL: [Status; 7] = [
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

    /// The decision in a word, so that the table below reads like the diagram above.
    fn word(operation: &Operation, rows: &[Payment], now: DateTime<Utc>) -> &'static str {
        match operation.next(rows, now) {
            Ok(Next::Answer(_)) => "answer",
            Ok(Next::Create) => "begin",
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
    fn every_status_means_something_to_every_request() {
        let operations = [authorize(Card::CardOk), Operation::Capture, Operation::Void];
        for (status, expected) in [
            (Status::Authorizing, ["authorize", "not authorized", "void"]),
            (Status::Authorized, ["answer", "capture", "void"]),
            (Status::Capturing, ["answer", "capture", "capture"]),
            (Status::Captured, ["answer", "answer", "captured"]),
            (Status::Voiding, ["voided", "voided", "void"]),
            (Status::Voided, ["voided", "voided", "answer"]),
            (Status::Declined, ["declined", "declined", "answer"]),
        ] {
            let rows = [row(status)];
            assert_eq!(
                operations.each_ref().map(|operation| word(operation, &rows, NOW)),
                expected,
                "{status:?}"
            );
        }
        assert_eq!(operations.map(|operation| word(&operation, &[], NOW)), ["begin", "not found", "begin"]);
    }

    #[test]
    fn a_claimed_row_is_left_alone_until_its_claim_ends() {
        let claimed = |status| {
            let until = NOW + Duration::from_secs(1);
            [Payment { claimed_until: Some(until), ..row(status) }]
        };
        let authorize = authorize(Card::CardOk);
        let authorizing = claimed(Status::Authorizing);
        assert_eq!(word(&authorize, &authorizing, NOW), "in progress");
        assert_eq!(word(&authorize, &authorizing, NOW + Duration::from_secs(1)), "authorize");
        assert_eq!(word(&Operation::Void, &authorizing, NOW), "void", "a void may overtake");
        assert_eq!(word(&Operation::Capture, &claimed(Status::Capturing), NOW), "in progress");
        assert_eq!(word(&Operation::Void, &claimed(Status::Capturing), NOW), "in progress");
    }

    #[test]
    fn another_body_is_a_mismatch_in_every_status() {
        let other = authorize(Card::CardSlow);
        for status in ALL {
            assert_eq!(word(&other, &[row(status)], NOW), "mismatch", "{status:?}");
        }
        let closed = Payment { buyer: None, ..row(Status::Voided) };
        assert_eq!(word(&other, &[closed], NOW), "voided");
    }

    #[test]
    fn of_several_rows_the_one_with_captured_money_counts() {
        let rows = [row(Status::Authorizing), row(Status::Authorized), row(Status::Captured)];
        assert_eq!(leading(&rows).map(|row| row.status), Some(Status::Captured));
        assert_eq!(leading(&rows[..2]).map(|row| row.status), Some(Status::Authorized));
    }
}
