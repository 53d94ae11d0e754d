//! The test cards, which simulate the failures of real payment gateways.
//!
//! A card's behaviour depends only on the stored history of the *reference*, the merchant's payment id. So it
//! survives a restart, and references do not affect each other.

use ticketing_types::Card;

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
pub(crate) enum AuthorizeOutcome {
    /// Reserves the money.
    Approve(ResponseMode),
    Decline,
    /// Fails before money is reserved.
    Fail,
}

/// Decides on an authorization, given the reference's earlier `failures` and successful `authorizations`.
pub(crate) fn on_authorize(card: Card, failures: usize, authorizations: usize) -> AuthorizeOutcome {
    let is_first_authorization = authorizations == 0;
    match card {
        Card::CardDeclined => AuthorizeOutcome::Decline,
        Card::CardFlaky if failures == 0 && is_first_authorization => AuthorizeOutcome::Fail,
        Card::CardSlow if is_first_authorization => AuthorizeOutcome::Approve(ResponseMode::Late),
        Card::CardLostReply if is_first_authorization => AuthorizeOutcome::Approve(ResponseMode::Lost),
        Card::CardOk | Card::CardExpiring | Card::CardFlaky | Card::CardSlow | Card::CardLostReply => {
            AuthorizeOutcome::Approve(ResponseMode::Immediate)
        }
    }
}

/// Decides how to respond to a capture. `captures` counts the reference's earlier captures.
pub(crate) fn on_capture(card: Card, captures: usize) -> ResponseMode {
    match card {
        Card::CardLostReply if captures == 0 => ResponseMode::Lost,
        _ => ResponseMode::Immediate,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_card_has_its_problem_once_per_reference() {
        use AuthorizeOutcome::{Approve, Decline, Fail};
        use ResponseMode::{Immediate, Late, Lost};

        // (card, earlier failures, earlier authorizations, expected outcome)
        let authorize_cases = [
            (Card::CardOk, 0, 0, Approve(Immediate)),
            (Card::CardDeclined, 4, 0, Decline),
            (Card::CardFlaky, 0, 0, Fail),
            (Card::CardFlaky, 1, 0, Approve(Immediate)),
            (Card::CardSlow, 0, 0, Approve(Late)),
            (Card::CardSlow, 0, 1, Approve(Immediate)),
            (Card::CardLostReply, 0, 0, Approve(Lost)),
            (Card::CardLostReply, 0, 1, Approve(Immediate)),
        ];
        for (card, failures, authorizations, expected) in authorize_cases {
            assert_eq!(on_authorize(card, failures, authorizations), expected, "{card:?}");
        }

        // (card, earlier captures, expected response)
        let capture_cases = [
            (Card::CardLostReply, 0, Lost),
            (Card::CardLostReply, 1, Immediate),
            (Card::CardOk, 0, Immediate),
        ];
        for (card, captures, expected) in capture_cases {
            assert_eq!(on_capture(card, captures), expected, "{card:?}");
        }
    }
}
