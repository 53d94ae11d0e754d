//! The five experiments of `loadtest compare`.
//!
//! This module names them and says what each one tests. `plans` turns an experiment and the flags into its sides.

use buyers::judge::Race;
use clap::ValueEnum as _;
use serde::Serialize;
use ticketing_types::{PaymentKey, Strategy};

/// An experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Experiment {
    /// More buyers than seats
    LastTickets,
    /// Each buyer sends the same purchase twice at the same moment
    DoubleClick,
    /// Checkout sends each payment request to both billing instances
    DeliveredTwice,
    /// The card gateway charges each card, and its reply is lost
    LostReply,
    /// A holder of inventory's lock is paused until another buyer has its lock and its seat
    PausedHolder,
}

impl Experiment {
    /// Returns the name for people.
    pub fn title(self) -> &'static str {
        match self {
            Self::LastTickets => "The last tickets",
            Self::DoubleClick => "A double click",
            Self::DeliveredTwice => "A payment request that is delivered twice",
            Self::LostReply => "A lost reply",
            Self::PausedHolder => "A paused lock holder",
        }
    }

    /// Returns what differs between the sides.
    pub fn differs(self) -> &'static str {
        match self {
            Self::LastTickets => "inventory's strategy",
            Self::DoubleClick => "checkout's lock",
            Self::DeliveredTwice => "billing's lock",
            Self::LostReply => "the payment key",
            Self::PausedHolder => "the check of inventory's write",
        }
    }

    /// Returns the name in `--experiments`.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the service whose protection is tested.
    pub(crate) fn service(self) -> &'static str {
        match self {
            Self::LastTickets | Self::PausedHolder => "inventory",
            Self::DoubleClick => "checkout",
            Self::DeliveredTwice | Self::LostReply => "billing",
        }
    }

    /// Whether the damage is oversold seats, and not double charges.
    pub(crate) fn is_about_seats(self) -> bool {
        self.service() == "inventory"
    }

    /// Returns the setting of the side that is expected to do damage.
    pub(crate) fn unprotected(self) -> &'static str {
        match self {
            Self::LastTickets | Self::DoubleClick | Self::DeliveredTwice => Strategy::None.name(),
            Self::LostReply => PaymentKey::Fresh.name(),
            Self::PausedHolder => Strategy::RaftUnfenced.name(),
        }
    }

    /// Returns what competes in a burst.
    pub(crate) fn race(self) -> Race {
        match self {
            Self::LastTickets | Self::PausedHolder => Race::Buyers,
            Self::DoubleClick => Race::Clicks,
            Self::DeliveredTwice | Self::LostReply => Race::Repeats,
        }
    }
}
