//! Decides which promises the settings of a round make, and so what a failed check means.
//!
//! The strategy answers for the seats, and the charge strategy for the money. A broken promise is a *fail*. If a check
//! fails that the settings do not promise, the race is *reproduced*. If it does not fail, the race is *not reproduced*,
//! which is never a *pass*.

use ticketing_types::audit::{Invariant, Verdict};
use ticketing_types::billing::Card;
use ticketing_types::{Effect, PaymentKey};

use super::ONE_ANSWER_PER_KEY;
use crate::{Evidence, StrategyVerdict};

/// Returns what the result of one check means for the round.
pub(super) fn verdict(evidence: &Evidence, name: &str, check: &Invariant) -> StrategyVerdict {
    match (check.verdict, is_promised(evidence, name)) {
        (Verdict::Pass, true) => StrategyVerdict::Pass,
        (Verdict::Pass, false) => StrategyVerdict::RaceNotReproduced,
        (Verdict::Unknown, _) => StrategyVerdict::Unknown,
        (Verdict::Fail, true) => StrategyVerdict::Fail,
        // A 500 is a defect, not the race that the round shows.
        (Verdict::Fail, false) if name == "I9" => StrategyVerdict::Unknown,
        (Verdict::Fail, false) => StrategyVerdict::RaceReproduced,
    }
}

fn is_promised(evidence: &Evidence, check: &str) -> bool {
    let plan = &evidence.plan;
    let (seats, money) = (plan.strategy.promises(), evidence.charge_strategy().promises());
    match check {
        "I1" | "I2" | "I7" | "I8" | "I10" => seats,
        "I3" | "I4" | "I5" => money && (plan.payment_key() == PaymentKey::Stable || lock_is_enough(evidence)),
        ONE_ANSWER_PER_KEY => money,
        _ => seats && money,
    }
}

/// A lock prevents two charges at the same time, not a second charge after a lost reply. So with fresh payment keys it
/// answers for the money only in a round that delivers requests twice and loses no reply.
fn lock_is_enough(Evidence { plan, lock_use, .. }: &Evidence) -> bool {
    let duplicates = plan.fault.as_ref().is_some_and(|fault| fault.effect == Effect::Duplicate);
    let loses_replies = plan.card != Card::CardOk || plan.storm.is_some() || lock_use.billing_restarted;
    duplicates && !loses_replies
}
