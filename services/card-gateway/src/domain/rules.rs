//! The payment gateway's rules, including deduplication by idempotency key. They are pure functions that turn
//! a call into a new ledger entry, a replay or a rejection.
//!
//! A gateway knows keys, not purchases. A call with a known key is a retry, and gets the existing entry. A
//! call with a new key moves money again, even if everything else is the same. So capturing one authorization
//! with two keys charges the buyer twice. Many real gateways allow that, and the audit counts it as a double
//! charge.

use ticketing_types::gateway::{Authorize, Capture, EntryKind, Refund, Void};
use ticketing_types::{Card, Currency, Money, PaymentId};

use super::card::{self, AuthorizeOutcome, ResponseMode};
use super::history::{Entry, History};

/// A merchant's call. Its *key* is the idempotency key, and its *reference* is the merchant's payment id.
#[derive(Debug, Clone)]
pub(crate) enum Call {
    Authorize(Authorize),
    Capture(Capture),
    Void(Void),
    Refund(Refund),
}

impl Call {
    pub(crate) fn key(&self) -> &str {
        match self {
            Self::Authorize(call) => &call.key,
            Self::Capture(call) => &call.key,
            Self::Void(call) => &call.key,
            Self::Refund(call) => &call.key,
        }
    }

    pub(crate) fn reference(&self) -> &PaymentId {
        match self {
            Self::Authorize(call) => &call.reference,
            Self::Capture(call) => &call.reference,
            Self::Void(call) => &call.reference,
            Self::Refund(call) => &call.reference,
        }
    }

    /// Whether `entry` is the result of an earlier attempt of this call. A void's amount is computed, so it
    /// is not compared.
    fn is_retry_of(&self, entry: &Entry) -> bool {
        if self.reference() != &entry.reference {
            return false;
        }
        match (self, entry.kind) {
            (Self::Authorize(call), EntryKind::Authorize | EntryKind::Decline) => {
                call.amount == entry.amount && Some(call.card) == entry.card
            }
            (Self::Capture(call), EntryKind::Capture) => {
                call.amount == entry.amount && entry.authorization_id.as_ref() == Some(&call.authorization_id)
            }
            (Self::Void(call), EntryKind::Void) => call.authorization_id == entry.authorization_id,
            (Self::Refund(call), EntryKind::Refund) => call.amount == entry.amount,
            _ => false,
        }
    }
}

/// Why a call is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("this idempotency key was used for a different request")]
    KeyReused,
    #[error("this reference was voided: it accepts no more authorizations")]
    ReferenceClosed,
    #[error("this reference has no such authorization")]
    AuthorizationNotFound,
    #[error("this authorization was voided or has expired")]
    AuthorizationVoided,
    #[error("the money was already captured: refund it instead")]
    AlreadyCaptured,
    #[error("a capture cannot exceed its authorization")]
    ExceedsAuthorization,
    #[error("the currency does not match the authorization")]
    CurrencyMismatch,
    #[error("only {refundable_minor} minor units can still be refunded")]
    OverRefund { refundable_minor: i64 },
    #[error("the payment gateway is unavailable; nothing was charged")]
    FailedBeforeCharging,
}

/// The fields of a new entry that the rules decide, and how to respond. The ledger adds the other fields.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NewEntry {
    pub(crate) kind: EntryKind,
    pub(crate) card: Option<Card>,
    pub(crate) authorization_id: Option<String>,
    pub(crate) amount: Money,
    pub(crate) response_mode: ResponseMode,
}

impl NewEntry {
    fn new(kind: EntryKind, amount: Money) -> Self {
        Self { kind, card: None, authorization_id: None, amount, response_mode: ResponseMode::Immediate }
    }
}

/// The result of a call.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Decision {
    /// A retry: the entry exists already.
    Replay(Entry),
    Append(NewEntry),
}

/// Decides on a call. `entry_with_key` is an earlier entry with the call's key, if the ledger has found one.
pub(crate) fn decide(
    call: &Call,
    entry_with_key: Option<&Entry>,
    history: &History,
) -> Result<Decision, Rejection> {
    if let Some(entry) = entry_with_key {
        return if call.is_retry_of(entry) {
            Ok(Decision::Replay(entry.clone()))
        } else {
            Err(Rejection::KeyReused)
        };
    }

    let new_entry = match call {
        Call::Authorize(call) => authorize(call, history),
        Call::Capture(call) => capture(call, history),
        Call::Void(call) => void(call, history),
        Call::Refund(call) => refund(call, history),
    };
    new_entry.map(Decision::Append)
}

/// Reserves money, unless the test card declines or fails.
fn authorize(call: &Authorize, history: &History) -> Result<NewEntry, Rejection> {
    if history.is_closed() {
        return Err(Rejection::ReferenceClosed);
    }

    let failures = history.count(EntryKind::Failure);
    let authorizations = history.count(EntryKind::Authorize);
    let (kind, response_mode) = match card::on_authorize(call.card, failures, authorizations) {
        AuthorizeOutcome::Approve(response_mode) => (EntryKind::Authorize, response_mode),
        AuthorizeOutcome::Decline => (EntryKind::Decline, ResponseMode::Immediate),
        AuthorizeOutcome::Fail => (EntryKind::Failure, ResponseMode::Immediate),
    };
    Ok(NewEntry { card: Some(call.card), response_mode, ..NewEntry::new(kind, call.amount) })
}

/// Takes money that an authorization has reserved.
fn capture(call: &Capture, history: &History) -> Result<NewEntry, Rejection> {
    // Check this before the lookup. Once the whole reference is voided, even an unknown authorization must be
    // reported as voided, not as missing.
    if history.is_voided(&call.authorization_id) {
        return Err(Rejection::AuthorizationVoided);
    }
    let authorization =
        history.authorization(&call.authorization_id).ok_or(Rejection::AuthorizationNotFound)?;
    if call.amount.currency() != authorization.amount.currency() {
        return Err(Rejection::CurrencyMismatch);
    }
    if call.amount.amount_minor() > authorization.amount.amount_minor() {
        return Err(Rejection::ExceedsAuthorization);
    }

    let response_mode = match authorization.card {
        Some(card) => card::on_capture(card, history.count(EntryKind::Capture)),
        None => ResponseMode::Immediate,
    };
    Ok(NewEntry {
        card: authorization.card,
        authorization_id: Some(authorization.id.clone()),
        response_mode,
        ..NewEntry::new(EntryKind::Capture, call.amount)
    })
}

/// Releases one authorization, or all of the reference's if the call names none.
fn void(call: &Void, history: &History) -> Result<NewEntry, Rejection> {
    let amount = match &call.authorization_id {
        Some(id) => {
            let authorization = history.authorization(id).ok_or(Rejection::AuthorizationNotFound)?;
            if history.is_captured(id) {
                return Err(Rejection::AlreadyCaptured);
            }
            authorization.amount
        }
        None if history.count(EntryKind::Capture) > 0 => return Err(Rejection::AlreadyCaptured),
        None => reserved_amount(history),
    };
    Ok(NewEntry { authorization_id: call.authorization_id.clone(), ..NewEntry::new(EntryKind::Void, amount) })
}

/// Pays back captured money, up to the amount that has not been refunded yet.
fn refund(call: &Refund, history: &History) -> Result<NewEntry, Rejection> {
    if history.of_kind(EntryKind::Capture).any(|entry| entry.amount.currency() != call.amount.currency()) {
        return Err(Rejection::CurrencyMismatch);
    }

    let captured = history.sum_minor(EntryKind::Capture);
    let refundable_minor = captured - history.sum_minor(EntryKind::Refund);
    if call.amount.amount_minor() > refundable_minor {
        return Err(Rejection::OverRefund { refundable_minor });
    }
    Ok(NewEntry::new(EntryKind::Refund, call.amount))
}

/// Returns the sum of the open authorizations. Skips amounts that overflow or differ in currency.
fn reserved_amount(history: &History) -> Money {
    let amounts = history.open_authorizations().map(|entry| entry.amount);
    let total = amounts.reduce(|sum, amount| sum.plus(amount).unwrap_or(sum));
    total.unwrap_or_else(zero_amount)
}

/// The amount of a void that found no reserved money, and so has no currency.
fn zero_amount() -> Money {
    Money::zero(Currency::parse("XXX").expect("ISO 4217 lists XXX, \"no currency\""))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use timestamp::Timestamp;

    use super::*;

    fn eur(amount_minor: i64) -> Money {
        Money::new(amount_minor, Currency::parse("EUR").expect("a code")).expect("not negative")
    }

    fn reference() -> PaymentId {
        PaymentId::parse("p-1").expect("an id")
    }

    fn authorize(key: &str, card: Card) -> Call {
        Call::Authorize(Authorize { key: key.into(), reference: reference(), card, amount: eur(500) })
    }

    fn capture(key: &str, authorization_id: &str, amount_minor: i64) -> Call {
        Call::Capture(Capture {
            key: key.into(),
            reference: reference(),
            authorization_id: authorization_id.into(),
            amount: eur(amount_minor),
        })
    }

    fn void(key: &str) -> Call {
        Call::Void(Void { key: key.into(), reference: reference(), authorization_id: None })
    }

    fn refund(key: &str, amount_minor: i64) -> Call {
        Call::Refund(Refund { key: key.into(), reference: reference(), amount: eur(amount_minor) })
    }

    /// Does what the ledger does: finds the key, and appends the entry. The entry's id is the call's key, so
    /// a test can refer to an authorization by its key.
    fn apply(history: &mut History, call: &Call) -> Result<Decision, Rejection> {
        let entry_with_key = history.entries.iter().find(|entry| entry.key == call.key()).cloned();
        let decision = decide(call, entry_with_key.as_ref(), history)?;
        if let Decision::Append(entry) = &decision {
            history.entries.push(Entry {
                id: call.key().into(),
                key: call.key().into(),
                reference: call.reference().clone(),
                kind: entry.kind,
                card: entry.card,
                authorization_id: entry.authorization_id.clone(),
                amount: entry.amount,
                at: Timestamp::UNIX_EPOCH,
            });
        }
        Ok(decision)
    }

    #[test]
    fn the_same_key_is_the_same_charge_and_a_new_key_is_a_new_one() {
        let mut history = History::default();
        let first = authorize("a", Card::CardOk);
        assert_matches!(apply(&mut history, &first), Ok(Decision::Append(_)));
        assert_matches!(apply(&mut history, &first), Ok(Decision::Replay(_)));
        assert_matches!(apply(&mut history, &authorize("b", Card::CardOk)), Ok(Decision::Append(_)));
        assert_eq!(history.totals(reference()).authorizations, 2);

        assert!(apply(&mut history, &capture("c", "a", 500)).is_ok());
        assert!(apply(&mut history, &capture("c", "a", 500)).is_ok());
        assert!(apply(&mut history, &capture("d", "a", 500)).is_ok());
        assert_eq!(history.totals(reference()).captured_minor, 1000, "two keys take the money twice");
    }

    #[test]
    fn a_key_with_another_body_is_refused() {
        let mut history = History::default();
        apply(&mut history, &authorize("a", Card::CardOk)).expect("authorized");
        assert_eq!(apply(&mut history, &authorize("a", Card::CardSlow)), Err(Rejection::KeyReused));
        assert_eq!(apply(&mut history, &capture("a", "a", 500)), Err(Rejection::KeyReused));
        assert_eq!(history.entries.len(), 1);
    }

    #[test]
    fn the_key_of_a_capture_or_a_refund_is_refused_with_another_amount() {
        let mut history = History::default();
        apply(&mut history, &authorize("a", Card::CardOk)).expect("authorized");
        apply(&mut history, &capture("c", "a", 500)).expect("captured");
        assert_eq!(apply(&mut history, &capture("c", "a", 400)), Err(Rejection::KeyReused));

        apply(&mut history, &refund("r", 100)).expect("refunded");
        assert_eq!(apply(&mut history, &refund("r", 200)), Err(Rejection::KeyReused));
    }

    #[test]
    fn a_void_of_the_reference_also_refuses_a_later_authorization() {
        let mut history = History::default();
        apply(&mut history, &authorize("a", Card::CardOk)).expect("authorized");
        apply(&mut history, &void("v")).expect("voided");
        assert_eq!(history.entries[1].amount, eur(500));

        assert_eq!(apply(&mut history, &authorize("late", Card::CardOk)), Err(Rejection::ReferenceClosed));
        assert_eq!(apply(&mut history, &capture("c", "a", 500)), Err(Rejection::AuthorizationVoided));
        assert_eq!(history.open_authorizations().count(), 0);
    }

    #[test]
    fn captured_money_is_refunded_not_voided_and_never_more_than_that() {
        let mut history = History::default();
        apply(&mut history, &authorize("a", Card::CardOk)).expect("authorized");
        assert_eq!(apply(&mut history, &refund("r", 1)), Err(Rejection::OverRefund { refundable_minor: 0 }));
        assert_eq!(apply(&mut history, &capture("c", "a", 501)), Err(Rejection::ExceedsAuthorization));

        apply(&mut history, &capture("c", "a", 500)).expect("captured");
        assert_eq!(apply(&mut history, &void("v")), Err(Rejection::AlreadyCaptured));

        apply(&mut history, &refund("r", 400)).expect("refunded");
        assert_eq!(
            apply(&mut history, &refund("s", 101)),
            Err(Rejection::OverRefund { refundable_minor: 100 })
        );
        apply(&mut history, &refund("s", 100)).expect("refunded");
    }

    #[test]
    fn a_retry_of_a_declined_call_is_declined() {
        let mut history = History::default();
        let call = authorize("a", Card::CardDeclined);
        let Ok(Decision::Append(entry)) = apply(&mut history, &call) else { panic!("an entry") };
        assert_eq!(entry.kind, EntryKind::Decline);
        assert_matches!(apply(&mut history, &call), Ok(Decision::Replay(_)));
        assert_eq!(history.totals(reference()).authorizations, 0);
    }

    #[test]
    fn a_void_of_an_unknown_reference_closes_it() {
        let mut history = History::default();
        apply(&mut history, &void("v")).expect("voided");
        assert_eq!(history.entries[0].amount.to_string(), "0 XXX");
        assert_eq!(apply(&mut history, &authorize("a", Card::CardOk)), Err(Rejection::ReferenceClosed));
    }
}
