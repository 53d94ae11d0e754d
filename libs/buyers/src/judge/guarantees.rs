//! Decides which invariants a round's settings guarantee.
//!
//! The strategy protects the seats, and the charge strategy the money. The lock alone (`raft-unfenced`)
//! guarantees them only while no holder loses its lock.

use std::collections::HashSet;

use ticketing_types::audit::InvariantId::{I1, I6, I9, I10};
use ticketing_types::strategy::Oversells;
use ticketing_types::{Card, ChargeStrategy, PaymentKey};

use super::checks::CheckId;
use super::contention::Contention;
use super::invariants::Subject;
use crate::{Evidence, Race};

/// How firmly an invariant is guaranteed, from weakest to strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Guarantee {
    None,
    /// The lock alone, without evidence about its holders. A clean round can pass, but damage cannot fail.
    UnlessLockWasLost,
    Full,
}

/// The guarantees of a round.
#[derive(Debug, Clone, Copy)]
pub(super) struct Guarantees {
    /// No seat is sold twice.
    pub(super) seats: Guarantee,
    /// The stock counter also keeps each seat that was released.
    stock: Guarantee,
    /// Each idempotency key has one purchase, which stays as it was acknowledged.
    purchases: Guarantee,
    /// Each payment also charges the card once.
    pub(super) charges: Guarantee,
}

impl Guarantees {
    pub(super) fn of(evidence: &Evidence) -> Self {
        let oversells = evidence.plan.strategy.properties().oversells;
        let seats = match oversells {
            Oversells::Never => Guarantee::Full,
            Oversells::IfPaused => of_lock_alone(evidence, "inventory"),
            Oversells::OnOverlap | Oversells::IfTwoInstances | Oversells::IfKeyIsLost => Guarantee::None,
        };
        let is_release_unsafe = oversells == Oversells::IfPaused && may_have_lost_releases(evidence);
        let payments = match evidence.charge_strategy() {
            ChargeStrategy::Raft | ChargeStrategy::Unique => Guarantee::Full,
            ChargeStrategy::RaftUnfenced => {
                of_lock_alone(evidence, "checkout").min(of_lock_alone(evidence, "billing"))
            }
            ChargeStrategy::None | ChargeStrategy::Process => Guarantee::None,
        };
        let is_retry_safe = evidence.plan.payment_key() == PaymentKey::Stable || lock_is_enough(evidence);
        Self {
            seats,
            stock: if is_release_unsafe { Guarantee::None } else { seats },
            purchases: if has_repeats(evidence) { payments } else { Guarantee::Full },
            charges: if is_retry_safe { payments } else { Guarantee::None },
        }
    }

    pub(super) fn of_check(self, id: &CheckId) -> Guarantee {
        match (id, id.subject()) {
            (CheckId::OneAnswerPerKey, _) => self.purchases,
            (CheckId::Invariant(I6 | I9) | CheckId::Seen201, _) => self.seats.min(self.purchases),
            (CheckId::Invariant(I1 | I10), _) => self.stock,
            (_, Subject::Seats) => self.seats,
            (_, Subject::Money) => self.charges,
            (_, Subject::Both) => self.seats.min(self.charges),
        }
    }

    /// Whether everything that the round put at risk was guaranteed. Every sale risks the seats. The money is
    /// at risk only if a request can be repeated.
    pub(super) fn cover(self, evidence: &Evidence, contention: Contention) -> bool {
        let risks_money = contention.double_clicks > 0
            || (matches!(evidence.race, Race::Stepped { .. }) && evidence.plan.clicks > 1)
            || evidence.plan.storm.is_some()
            || evidence.plan.payment_key() == PaymentKey::Fresh
            || matches!(evidence.race, Race::DuplicatePayment | Race::LostReply);
        self.seats != Guarantee::None && (self.charges != Guarantee::None || !risks_money)
    }
}

/// Returns what a service's lock guarantees without a write check.
fn of_lock_alone(evidence: &Evidence, service: &str) -> Guarantee {
    let is_staged = matches!(evidence.race, Race::PausedHolder { .. } | Race::HeldLock(_));
    match evidence.lost_locks.get(service) {
        _ if is_staged => Guarantee::None,
        Some(0) => Guarantee::Full,
        Some(_) => Guarantee::None,
        None if evidence.faults.iter().any(|fault| fault.pauses_holders_in(service)) => Guarantee::None,
        None => Guarantee::UnlessLockWasLost,
    }
}

/// A release takes no lock (decision 0005), so without a check, a holder's write can overwrite it. The
/// counter is then too low, never too high.
fn may_have_lost_releases(evidence: &Evidence) -> bool {
    evidence.increase(|audit| audit.returned + audit.purchases.declined + audit.purchases.other) > 0
        && evidence.audits().all(|audit| audit.available + audit.held + audit.sold <= audit.capacity)
}

/// Whether a buyer or a service may have sent a request twice.
fn has_repeats(evidence: &Evidence) -> bool {
    let mut buyers = HashSet::new();
    evidence.plan.storm.is_some()
        || evidence.plan.fault.is_some()
        || !evidence.burst.records.iter().all(|record| buyers.insert(record.index))
}

/// Whether the lock must prevent double charges even if each gateway call has a fresh idempotency key.
///
/// A lock prevents concurrent charges, but not a second charge after a lost response. So this holds only in a
/// round that duplicates requests and loses no response.
pub(super) fn lock_is_enough(evidence: &Evidence) -> bool {
    let Evidence { plan, lock_use, .. } = evidence;
    let may_lose_responses = plan.card != Card::CardOk || plan.storm.is_some() || lock_use.billing_restarted;
    matches!(evidence.race, Race::DuplicatePayment) && !may_lose_responses
}
