//! Decides which invariants a round's settings guarantee, and so what a failed check means.
//!
//! The strategy protects the seats, and the charge strategy the money. Violating a guaranteed invariant is a
//! *fail*. Without a guarantee, a violation means *race reproduced* (except for server errors), and no
//! violation means *race not reproduced*, never *pass*.
//!
//! The invariants are named I1, I2 and so on. "The audit" in `docs/reference/api.md` defines them.

use ticketing_types::audit::Verdict;
use ticketing_types::strategy::Oversells;
use ticketing_types::{Card, ChargeStrategy, Effect, PaymentKey};

use super::{ONE_ANSWER_PER_KEY, RACE, SEEN_201};
use crate::{Evidence, StrategyVerdict};

/// The guarantees that a round's settings give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promises {
    /// No seat is sold twice.
    pub seats: bool,
    /// Each idempotency key has one purchase, and each purchase one payment.
    pub purchases: bool,
    /// Each payment charges the card once.
    pub charges: bool,
}

/// Whether a lock holder may be paused until its lock expires. Only fencing stops such a holder's write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HolderPauses {
    /// A holder may have been paused.
    Possible,
    /// No holder was paused.
    RuledOut,
}

/// What a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// The stock.
    Seats,
    /// The charges.
    Money,
    /// Any other check, which an anomaly in either the stock or the charges may fail.
    Both,
}

impl Subject {
    /// Returns the subject of the check with this name.
    pub fn of(check: &str) -> Self {
        match check {
            "I1" | "I2" | "I7" | "I8" | "I10" => Self::Seats,
            "I3" | "I4" | "I5" | "I11" => Self::Money,
            _ => Self::Both,
        }
    }
}

impl Promises {
    /// Returns a round's guarantees. The unfenced lock gives them only if no holder can be paused.
    pub(super) fn of(evidence: &Evidence, pauses: HolderPauses) -> Self {
        let strategy = evidence.plan.strategy;
        let charge_strategy = evidence.charge_strategy();
        let is_unfenced_safe = pauses == HolderPauses::RuledOut;
        let oversells_only_if_paused = strategy.properties().oversells == Oversells::IfPaused;
        let has_stable_keys = evidence.plan.payment_key() == PaymentKey::Stable;

        let seats = strategy.never_oversells() || (oversells_only_if_paused && is_unfenced_safe);
        let purchases = charge_strategy.never_charges_twice()
            || (charge_strategy == ChargeStrategy::RaftUnfenced && is_unfenced_safe);
        let charges = purchases && (has_stable_keys || lock_is_enough(evidence));
        Self { seats, purchases, charges }
    }

    /// Returns what the result of one check means for the round.
    pub fn verdict(self, check: &str, result: Verdict) -> StrategyVerdict {
        let is_guaranteed = self.guarantees(check);
        match result {
            Verdict::Pass if is_guaranteed => StrategyVerdict::Pass,
            Verdict::Pass => StrategyVerdict::RaceNotReproduced,
            Verdict::Unknown => StrategyVerdict::Unknown,
            Verdict::Fail if is_guaranteed => StrategyVerdict::Fail,
            // I9 forbids server errors such as 500. They are a defect, not the race that the round shows.
            Verdict::Fail if check == "I9" => StrategyVerdict::Unknown,
            Verdict::Fail => StrategyVerdict::RaceReproduced,
        }
    }

    /// Whether the check with this name must pass.
    fn guarantees(self, check: &str) -> bool {
        match check {
            RACE => true,
            ONE_ANSWER_PER_KEY => self.purchases,
            // I6: nothing stays unfinished. I9: contention causes no unexpected errors.
            "I6" | "I9" | SEEN_201 => self.seats && self.purchases,
            _ => match Subject::of(check) {
                Subject::Seats => self.seats,
                Subject::Money => self.charges,
                Subject::Both => self.seats && self.charges,
            },
        }
    }
}

/// Whether the lock must prevent double charges even if each gateway call has a fresh idempotency key.
///
/// A lock prevents concurrent charges, but not a second charge after a lost response. So this holds only in a
/// round that duplicates requests and loses no response.
pub(super) fn lock_is_enough(evidence: &Evidence) -> bool {
    let Evidence { plan, lock_use, .. } = evidence;
    let duplicates_requests = plan.fault.as_ref().is_some_and(|fault| fault.effect == Effect::Duplicate);
    let may_lose_responses = plan.card != Card::CardOk || plan.storm.is_some() || lock_use.billing_restarted;
    duplicates_requests && !may_lose_responses
}
