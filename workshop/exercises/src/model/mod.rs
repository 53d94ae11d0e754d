//! The model shop, and the search for an interleaving that breaks it. It has no clock, randomness or I/O.
//!
//! Two processes of the learner's program, called *copies*, use the shop concurrently.

pub(crate) mod behaviour;
pub(crate) mod call;
pub(crate) mod interleaving;
mod locks;
pub(crate) mod search;
pub(crate) mod shop;
pub(crate) mod world;

/// One of the two copies of the learner's program, as an index.
pub(crate) type CopyId = usize;

/// The ids of both copies.
pub(crate) const BOTH: [CopyId; 2] = [0, 1];

/// Returns the id of the copy that is not `who`.
pub(crate) const fn other(who: CopyId) -> CopyId {
    1 - who
}

/// What the two copies must achieve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Goal {
    /// Two buyers want a seat.
    Seat,
    /// Two buyers want a seat for each of two events, or none.
    TwoEvents,
    /// A purchase is paid once, even if both copies pay for it.
    SamePurchase,
    /// Each copy pays for its own purchase.
    OwnPurchase,
}

impl Goal {
    /// Returns the events of the shop.
    pub(crate) fn events(self) -> &'static [&'static str] {
        if self == Self::TwoEvents { &["rock", "jazz", "salsa"] } else { &["gala"] }
    }

    pub(crate) fn is_payment(self) -> bool {
        matches!(self, Self::SamePurchase | Self::OwnPurchase)
    }
}

/// The faults that the judge may inject into one interleaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Faults {
    None,
    /// One holder loses its locks. It continues when the other copy has written, has ended or waits.
    LongPause,
    /// One holder loses its locks, and continues at any moment.
    AnyPause,
    /// Requests to charge a card, or their replies, are lost.
    Losses,
}
