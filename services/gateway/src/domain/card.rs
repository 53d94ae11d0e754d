//! The test cards, which simulate the failures of real payment gateways.
//!
//! A card's behaviour depends only on the reference's history in the database. So it survives a restart, and
//! references do not affect each other.

use ticketing_types::billing::Card;

/// How the response is sent after the money has moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponseMode {
    Immediate,
    /// Delayed, by default past the timeout of billing's first attempt.
    Late,
    /// Never sent: the connection is closed.
    Lost,
}

/// What a card does with an authorization.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnAuthorize {
    /// Reserves the money.
    Pay(ResponseMode),
    Decline,
    /// Fails before money is reserved.
    Fail,
}

/// Decides on an authorization. `failed` and `charged` count the reference's earlier failed and successful
/// authorizations.
pub(crate) fn on_authorize(card: Card, failed: usize, charged: usize) -> OnAuthorize {
    let first_charge = charged == 0;
    match card {
        Card::CardDeclined => OnAuthorize::Decline,
        Card::CardFlaky if failed == 0 && first_charge => OnAuthorize::Fail,
        Card::CardSlow if first_charge => OnAuthorize::Pay(ResponseMode::Late),
        Card::CardLostReply if first_charge => OnAuthorize::Pay(ResponseMode::Lost),
        Card::CardOk | Card::CardExpiring | Card::CardFlaky | Card::CardSlow | Card::CardLostReply => {
            OnAuthorize::Pay(ResponseMode::Immediate)
        }
    }
}

/// Decides how to respond to a capture. `captured` counts the reference's earlier captures.
pub(crate) fn on_capture(card: Card, captured: usize) -> ResponseMode {
    match card {
        Card::CardLostReply if captured == 0 => ResponseMode::Lost,
        _ => ResponseMode::Immediate,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_card_has_its_problem_once_per_reference() {
        use OnAuthorize::{Decline, Fail, Pay};
        assert_eq!(on_authorize(Card::CardOk, 0, 0), Pay(ResponseMode::Immediate));
        assert_eq!(on_authorize(Card::CardDeclined, 4, 0), Decline);
        assert_eq!(on_authorize(Card::CardFlaky, 0, 0), Fail);
        assert_eq!(on_authorize(Card::CardFlaky, 1, 0), Pay(ResponseMode::Immediate));
        assert_eq!(on_authorize(Card::CardSlow, 0, 0), Pay(ResponseMode::Late));
        assert_eq!(on_authorize(Card::CardSlow, 0, 1), Pay(ResponseMode::Immediate));
        assert_eq!(on_authorize(Card::CardLostReply, 0, 0), Pay(ResponseMode::Lost));
        assert_eq!(on_authorize(Card::CardLostReply, 0, 1), Pay(ResponseMode::Immediate));
        assert_eq!(on_capture(Card::CardLostReply, 0), ResponseMode::Lost);
        assert_eq!(on_capture(Card::CardLostReply, 1), ResponseMode::Immediate);
        assert_eq!(on_capture(Card::CardOk, 0), ResponseMode::Immediate);
    }
}
