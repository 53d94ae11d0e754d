//! Decides which invariants a round's settings guarantee, and so what a failed check means.
//!
//! The strategy protects the seats, and the charge strategy the money. Violating a guaranteed invariant is a
//! *fail*. For any other invariant, a violation means *race reproduced*, and no violation means *race not
//! reproduced*, never *pass*.

use ticketing_types::audit::Verdict;
use ticketing_types::billing::Card;
use ticketing_types::strategy::Oversells;
use ticketing_types::{ChargeStrategy, Effect, PaymentKey};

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

/// What a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// The stock.
    Seats,
    /// The charges.
    Money,
    /// Anything else: damage to either can make it fail.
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
    pub(super) fn of(evidence: &Evidence, may_pause: bool) -> Self {
        let seats = evidence.plan.strategy;
        let money = evidence.charge_strategy();
        let purchases = money.never_charges_twice() || (money == ChargeStrategy::RaftUnfenced && !may_pause);
        Self {
            seats: seats.never_oversells()
                || (seats.properties().oversells == Oversells::IfPaused && !may_pause),
            purchases,
            charges: purchases
                && (evidence.plan.payment_key() == PaymentKey::Stable || lock_is_enough(evidence)),
        }
    }

    /// Returns what the result of one check means for the round.
    pub fn verdict(self, check: &str, result: Verdict) -> StrategyVerdict {
        match (result, self.includes(check)) {
            (Verdict::Pass, true) => StrategyVerdict::Pass,
            (Verdict::Pass, false) => StrategyVerdict::RaceNotReproduced,
            (Verdict::Unknown, _) => StrategyVerdict::Unknown,
            (Verdict::Fail, true) => StrategyVerdict::Fail,
            // A 500 is a defect, not the race that the round shows.
            (Verdict::Fail, false) if check == "I9" => StrategyVerdict::Unknown,
            (Verdict::Fail, false) => StrategyVerdict::RaceReproduced,
        }
    }

    fn includes(self, check: &str) -> bool {
        match (check, Subject::of(check)) {
            (RACE, _) => true,
            (ONE_ANSWER_PER_KEY, _) => self.purchases,
            ("I6" | "I9" | SEEN_201, _) => self.seats && self.purchases,
            (_, Subject::Seats) => self.seats,
            (_, Subject::Money) => self.charges,
            (_, Subject::Both) => self.seats && self.charges,
        }
    }
}

/// Whether the lock must prevent double charges even with fresh payment keys.
///
/// A lock prevents concurrent charges, but not a second charge after a lost response. So this holds only in a
/// round that duplicates requests and loses no response.
pub(super) fn lock_is_enough(Evidence { plan, lock_use, .. }: &Evidence) -> bool {
    let duplicates = plan.fault.as_ref().is_some_and(|fault| fault.effect == Effect::Duplicate);
    let loses_replies = plan.card != Card::CardOk || plan.storm.is_some() || lock_use.billing_restarted;
    duplicates && !loses_replies
}
