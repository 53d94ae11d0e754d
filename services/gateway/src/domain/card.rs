//! The test cards. Each has one problem that real card gateways have.
//!
//! The behaviour of a card depends only on the history of the reference, which is in the database. So it is
//! the same after a restart, and references do not influence each other.

use ticketing_types::billing::Card;

/// How the answer is sent after the money has moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Manner {
    /// At once.
    AtOnce,
    /// Later than billing waits.
    Late,
    /// Never: the connection is closed.
    Lost,
}

/// What a card does with an authorization.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnAuthorize {
    /// Reserves the money.
    Pay(Manner),
    /// Declines.
    Decline,
    /// Fails before money is reserved.
    Fail,
}

/// `failed` and `charged` are the numbers of earlier authorizations of the reference that failed and
/// succeeded.
pub(crate) fn on_authorize(card: Card, failed: usize, charged: usize) -> OnAuthorize {
    let first_charge = charged == 0;
    match card {
        Card::CardDeclined => OnAuthorize::Decline,
        Card::CardFlaky if failed == 0 && first_charge => OnAuthorize::Fail,
        Card::CardSlow if first_charge => OnAuthorize::Pay(Manner::Late),
        Card::CardLostReply if first_charge => OnAuthorize::Pay(Manner::Lost),
        Card::CardOk | Card::CardExpiring | Card::CardFlaky | Card::CardSlow | Card::CardLostReply => {
            OnAuthorize::Pay(Manner::AtOnce)
        }
    }
}

/// `captured` is the number of earlier captures of the reference.
pub(crate) fn on_capture(card: Card, captured: usize) -> Manner {
    match card {
        Card::CardLostReply if captured == 0 => Manner::Lost,
        _ => Manner::AtOnce,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_card_has_its_problem_once_per_reference() {
        use OnAuthorize::{Decline, Fail, Pay};
        assert_eq!(on_authorize(Card::CardOk, 0, 0), Pay(Manner::AtOnce));
        assert_eq!(on_authorize(Card::CardDeclined, 4, 0), Decline);
        assert_eq!(on_authorize(Card::CardFlaky, 0, 0), Fail);
        assert_eq!(on_authorize(Card::CardFlaky, 1, 0), Pay(Manner::AtOnce));
        assert_eq!(on_authorize(Card::CardSlow, 0, 0), Pay(Manner::Late));
        assert_eq!(on_authorize(Card::CardSlow, 0, 1), Pay(Manner::AtOnce));
        assert_eq!(on_authorize(Card::CardLostReply, 0, 0), Pay(Manner::Lost));
        assert_eq!(on_authorize(Card::CardLostReply, 0, 1), Pay(Manner::AtOnce));
        assert_eq!(on_capture(Card::CardLostReply, 0), Manner::Lost);
        assert_eq!(on_capture(Card::CardLostReply, 1), Manner::AtOnce);
        assert_eq!(on_capture(Card::CardOk, 0), Manner::AtOnce);
    }
}
