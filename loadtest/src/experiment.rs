//! The experiments of `loadtest compare`.
//!
//! An experiment runs one scenario in several variants, called *sides*, such as with and without a lock. It
//! counts each side's *damage*: oversold seats or double charges.
//!
//! One table says what each experiment tests, and how. Its sides, the flags that it uses and the rules of its
//! verdict all follow from that row. CONTRIBUTING.md explains how to add one.

use buyers::judge::Control;
use clap::ValueEnum as _;
use serde::Serialize;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

use self::Method::{Arrivals, Burst, Partition, Pause};
use self::Subject::{BillingLock, CheckoutLock, Failover, GatewayKey, SeatStrategy, WriteCheck};

/// The second pair of sides of `lost-reply`: fresh and stable keys with the charge strategy `unique`.
pub(crate) const KEYS_WITH_UNIQUE: [&str; 2] = ["fresh-unique", "stable-unique"];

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

/// What an experiment tests, and therefore what differs between its sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    /// Inventory's strategy, against buyers who want the same seats.
    SeatStrategy,
    /// Checkout's lock, against a buyer's concurrent requests with one key.
    CheckoutLock,
    /// Billing's lock, against concurrent copies of a payment request.
    BillingLock,
    /// Billing's idempotency key at the payment gateway, against retries.
    GatewayKey,
    /// The check of inventory's write, against a holder that has lost its lock.
    WriteCheck,
    /// The lock cluster. The sides are separate tests, not a comparison.
    Failover,
}

/// How an experiment's rounds run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    /// `--buyers` arrive at once, `--rounds` times.
    Burst,
    /// A lock holder waits at a breakpoint until its lock expires.
    Pause,
    /// The lock cluster's leader is partitioned.
    Partition,
    /// Buyers arrive at random, in one round for each of `--rates`.
    Arrivals,
}

struct Properties {
    subject: Subject,
    method: Method,
    title: &'static str,
}

impl Experiment {
    fn properties(self) -> Properties {
        let (subject, method, title) = match self {
            Self::LastTickets => (SeatStrategy, Burst, "The last tickets"),
            Self::DoubleClick => (CheckoutLock, Burst, "A double click"),
            Self::DeliveredTwice => (BillingLock, Burst, "A payment request that is delivered twice"),
            Self::LostReply => (GatewayKey, Burst, "A lost reply"),
            Self::PausedHolder => (WriteCheck, Pause, "A paused lock holder"),
            Self::LeaderFails => (Failover, Partition, "The lock's leader fails"),
            Self::Traffic => (SeatStrategy, Arrivals, "Everyday traffic"),
        };
        Properties { subject, method, title }
    }

    pub(crate) fn subject(self) -> Subject {
        self.properties().subject
    }

    pub(crate) fn method(self) -> Method {
        self.properties().method
    }

    /// Returns the human-readable title.
    pub fn title(self) -> &'static str {
        self.properties().title
    }

    /// Returns what differs between the sides.
    pub fn differs(self) -> &'static str {
        match self.subject() {
            SeatStrategy => "inventory's strategy",
            CheckoutLock => "checkout's lock",
            BillingLock => "billing's lock",
            GatewayKey => "the payment key",
            WriteCheck => "the check of inventory's write",
            Failover => "the workload and the protection",
        }
    }

    /// Returns the name in `--experiments`.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map_or_default(|value| value.get_name().to_owned())
    }

    /// Returns the service whose protection is tested.
    pub(crate) fn service(self) -> &'static str {
        match self.subject() {
            SeatStrategy | WriteCheck | Failover => "inventory",
            CheckoutLock => "checkout",
            BillingLock | GatewayKey => "billing",
        }
    }

    /// Whether the damage is oversold seats, and not double charges.
    pub(crate) fn is_about_seats(self) -> bool {
        match self.subject() {
            SeatStrategy | WriteCheck | Failover => true,
            CheckoutLock | BillingLock | GatewayKey => false,
        }
    }

    /// Whether the result is credited to a lock that the charge strategy selects.
    pub(crate) fn tests_charge_lock(self) -> bool {
        match self.subject() {
            CheckoutLock | BillingLock => true,
            SeatStrategy | GatewayKey | WriteCheck | Failover => false,
        }
    }

    /// Whether the sides are payment keys, and not locks.
    pub(crate) fn tests_payment_key(self) -> bool {
        self.subject() == GatewayKey
    }

    /// Whether the sides are bursts with each of `--strategies`.
    pub(crate) fn compares_strategies(self) -> bool {
        self.subject() == SeatStrategy && self.method() == Burst
    }

    /// Whether the experiment pauses or partitions part of the shop at a chosen step. It then does not depend
    /// on chance, and its buyers are delayed on purpose.
    pub(crate) fn is_staged(self) -> bool {
        match self.method() {
            Pause | Partition => true,
            Burst | Arrivals => false,
        }
    }

    /// Returns the setting under which damage is expected. A run need not have such a side, and
    /// `leader-fails` never does.
    pub(crate) fn unprotected(self) -> &'static str {
        match self.subject() {
            SeatStrategy | CheckoutLock | BillingLock | Failover => Strategy::None.name(),
            GatewayKey => PaymentKey::Fresh.name(),
            WriteCheck => Strategy::RaftUnfenced.name(),
        }
    }

    /// Whether damage is expected on the side with this setting.
    pub(crate) fn is_unprotected(self, setting: &str) -> bool {
        setting == self.unprotected() || setting == KEYS_WITH_UNIQUE[0]
    }

    /// Returns what the judge compares the sides with.
    pub(crate) fn control(self) -> Control {
        let no_damage =
            if self.is_about_seats() { "no seat was oversold" } else { "no card was charged twice" };
        Control { setting: self.unprotected(), no_damage, rates: None }
    }

    /// Returns the strategy that protects the tested service with its database alone.
    pub(crate) fn database_alone(self) -> &'static str {
        if self.is_about_seats() { Strategy::Atomic.name() } else { ChargeStrategy::Unique.name() }
    }
}
