//! Worlds: the initial states in which the two *copies* (processes) of the learner's program start. The judge
//! searches each world of an exercise.
//!
//! The first world is the one that the task describes. There, many wrong programs pass by accident: with one
//! seat, writing 0 is as good as subtracting 1. Each further world rules out one such accident.

use super::{CopyId, Goal};

/// The initial stock version of each event in a world with earlier sales. The values are arbitrary, but
/// differ from each other and from the tokens.
const VERSIONS_WITH_HISTORY: [u64; 3] = [7, 19, 1];
/// The number of fencing tokens already granted in a world with earlier sales.
const TOKENS_WITH_HISTORY: u64 = 30;

/// The shop's initial stock, and what the two copies want to buy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct World {
    pub(crate) goal: Goal,
    pub(crate) copies: Copies,
    /// The free seats of each event, in the order of [`Goal::events`].
    pub(crate) seats: &'static [i32],
    /// Whether earlier sales advanced the versions and tokens, which catches a program that confuses the two.
    pub(super) has_history: bool,
}

/// Which purchases the two copies make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Copies {
    /// One for Ana and one for Ben.
    TwoBuyers,
    /// One for Ana and one for Ben, whose carts share only one event.
    OverlappingCarts,
    /// Both make the same purchase for Ana.
    DoubleClick,
    /// Two different purchases for Ana.
    TwoPurchases,
}

impl World {
    /// The world of a long outage. The second click comes only after the first has given up.
    pub(crate) const OUTAGE: Self =
        Self { goal: Goal::OwnPurchase, copies: Copies::DoubleClick, seats: &[1], has_history: false };

    /// Returns the worlds of a goal. Small ones come first, because their failures are the easiest to read.
    pub(crate) fn all(goal: Goal) -> Vec<Self> {
        let sale = |seats| Self { goal, copies: Copies::TwoBuyers, seats, has_history: false };
        let sale_with_history = |seats| Self { has_history: true, ..sale(seats) };
        match goal {
            Goal::Seat => vec![sale(&[1]), sale(&[2]), sale(&[0]), sale_with_history(&[100])],
            Goal::TwoEvents => vec![
                sale(&[1, 1, 1]),
                sale(&[1, 2, 1]),
                sale(&[2, 1, 1]),
                sale(&[0, 2, 1]),
                sale(&[2, 0, 1]),
                sale_with_history(&[100, 50, 1]),
                Self { copies: Copies::OverlappingCarts, ..sale(&[1, 1, 1]) },
            ],
            Goal::SamePurchase => {
                vec![Self { copies: Copies::DoubleClick, ..sale(&[1]) }, Self::two_purchases(goal)]
            }
            Goal::OwnPurchase => vec![sale(&[1]), Self::two_purchases(goal)],
        }
    }

    /// Returns the world in which Ana makes two different purchases.
    pub(crate) fn two_purchases(goal: Goal) -> Self {
        Self { goal, copies: Copies::TwoPurchases, seats: &[2], has_history: false }
    }

    /// Returns the buyer for whom a copy works: 0 is Ana, 1 is Ben.
    pub(crate) fn buyer(self, who: CopyId) -> usize {
        if matches!(self.copies, Copies::TwoBuyers | Copies::OverlappingCarts) { who } else { 0 }
    }

    /// Returns the events for which a copy wants a ticket.
    pub(crate) fn cart(self, who: CopyId) -> &'static [&'static str] {
        match (self.goal, self.copies, who) {
            (Goal::TwoEvents, _, 0) => &["rock", "jazz"],
            // Rock is first in one cart and last in the other, even if both are sorted. So a lock on only the
            // first or only the last event does not protect it.
            (Goal::TwoEvents, Copies::OverlappingCarts, _) => &["salsa", "rock"],
            (Goal::TwoEvents, ..) => &["jazz", "rock"],
            _ => self.goal.events(),
        }
    }

    /// Returns the purchase for which a copy works, as an index.
    pub(crate) fn purchase(self, who: CopyId) -> usize {
        if self.copies == Copies::DoubleClick { 0 } else { who }
    }

    /// Returns the initial stock version of the event with this index.
    pub(super) fn first_version(self, event: usize) -> u64 {
        if self.has_history { VERSIONS_WITH_HISTORY[event] } else { 1 }
    }

    /// Returns the number of tokens that were granted before the copies started.
    pub(super) fn earlier_tokens(self) -> u64 {
        if self.has_history { TOKENS_WITH_HISTORY } else { 0 }
    }
}
