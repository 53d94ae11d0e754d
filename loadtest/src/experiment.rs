//! The experiments of `loadtest compare`.
//!
//! An experiment runs one scenario in several variants, called *sides*, such as with and without a lock. It
//! counts each side's *damage*: oversold seats or double charges.
//!
//! This module names the experiments and says what each one tests. `commands/compare/round_plans.rs` turns an
//! experiment and the flags into its sides.

use buyers::judge::Race;
use clap::ValueEnum as _;
use serde::Serialize;
use ticketing_types::{PaymentKey, Strategy};

/// An experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Experiment {
    /// More simultaneous buyers than seats
    LastTickets,
    /// Each buyer sends the same purchase twice
    DoubleClick,
    /// Each payment reaches both billing instances
    DeliveredTwice,
    /// The payment gateway's response is lost
    LostReply,
    /// A lock holder pauses, and loses its lock
    PausedHolder,
    /// A network partition isolates the Raft leader
    LeaderFails,
    /// Random arrivals, at 1 to 1000 buyers per second
    Traffic,
}

impl Experiment {
    /// Returns the human-readable title.
    pub fn title(self) -> &'static str {
        match self {
            Self::LastTickets => "The last tickets",
            Self::DoubleClick => "A double click",
            Self::DeliveredTwice => "A payment request that is delivered twice",
            Self::LostReply => "A lost reply",
            Self::PausedHolder => "A paused lock holder",
            Self::LeaderFails => "The lock's leader fails",
            Self::Traffic => "Everyday traffic",
        }
    }

    /// Returns what differs between the sides.
    pub fn differs(self) -> &'static str {
        match self {
            Self::LastTickets | Self::Traffic => "inventory's strategy",
            Self::DoubleClick => "checkout's lock",
            Self::DeliveredTwice => "billing's lock",
            Self::LostReply => "the payment key",
            Self::PausedHolder => "the check of inventory's write",
            Self::LeaderFails => "the workload and the protection",
        }
    }

    /// Returns the name in `--experiments`.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the service whose protection is tested.
    pub(crate) fn service(self) -> &'static str {
        match self {
            Self::LastTickets | Self::PausedHolder | Self::LeaderFails | Self::Traffic => "inventory",
            Self::DoubleClick => "checkout",
            Self::DeliveredTwice | Self::LostReply => "billing",
        }
    }

    /// Whether the damage is oversold seats, and not double charges.
    pub(crate) fn is_about_seats(self) -> bool {
        self.service() == "inventory"
    }

    /// Whether the experiment pauses or partitions part of the shop at a chosen step. It then does not depend
    /// on chance, and its buyers are delayed on purpose.
    pub(crate) fn is_staged(self) -> bool {
        matches!(self, Self::PausedHolder | Self::LeaderFails)
    }

    /// Returns the setting under which damage is expected. A run need not have such a side, and
    /// `leader-fails` never does.
    pub(crate) fn unprotected(self) -> &'static str {
        match self {
            Self::LastTickets
            | Self::DoubleClick
            | Self::DeliveredTwice
            | Self::LeaderFails
            | Self::Traffic => Strategy::None.name(),
            Self::LostReply => PaymentKey::Fresh.name(),
            Self::PausedHolder => Strategy::RaftUnfenced.name(),
        }
    }

    /// Returns which requests race in this experiment's bursts.
    pub(crate) fn race(self) -> Race {
        match self {
            Self::LastTickets | Self::PausedHolder | Self::LeaderFails | Self::Traffic => Race::Buyers,
            Self::DoubleClick => Race::Clicks,
            Self::DeliveredTwice | Self::LostReply => Race::Repeats,
        }
    }
}
