//! Checks that a round's race took place.
//!
//! An audit finds no damage in a shop that was never at risk. Such a round is *untested* if its buyers did
//! not compete, and *unknown* if a step failed that should have staged the race.

use ticketing_types::audit::{Invariant, Verdict as Outcome};

use super::checks::{CheckId, Checks};
use super::contention::Contention;
use super::invariants::Subject;
use super::{Verdict, election, lock_survival};
use crate::{Evidence, Race};

/// Whether a round's race took place. Only a lock that is held across an election can fail this check.
pub(super) struct RaceCheck {
    pub(super) id: CheckId,
    /// The protection that the race tests.
    pub(super) subject: Subject,
    pub(super) verdict: Verdict,
    pub(super) detail: String,
}

/// `checks` has the round's invariants.
pub(super) fn check(evidence: &Evidence, contention: Contention, checks: &Checks) -> RaceCheck {
    use {CheckId as Id, Subject::*, Verdict::*};
    let says = |verdict, detail: &str| (verdict, detail.to_owned());
    let has_sold_out = evidence.burst.requests().any(|request| request.response.is_sold_out());

    let last_seat = if contention.last_seats > 0 {
        says(Pass, "buyers competed for a last seat")
    } else if !has_sold_out && evidence.increase(|audit| audit.oversold) == 0 {
        says(Untested, "there were seats for all served buyers")
    } else {
        says(Untested, "no two buyers wanted a last seat at the same moment")
    };
    let double_click = match contention.double_clicks {
        0 => says(Untested, "no buyer's clicks overlapped"),
        _ => says(Pass, "buyers sent their clicks at the same time"),
    };

    let (id, subject, (verdict, detail)) = match &evidence.race {
        Race::LastSeat => (Id::Race, Seats, last_seat),
        _ if was_substituted(evidence) => {
            let expected = evidence.plan.charge_strategy();
            let why =
                format!("the shop did not use the charge strategy {expected}: a service has no --lock-urls");
            (Id::Race, Money, (Untested, why))
        }
        Race::DoubleClick => (Id::Race, Money, double_click),
        // A double click tests a strategy only through the charge strategy that it brings.
        Race::Scripted if contention.double_clicks > 0 && evidence.plan.charge_strategy.is_none() => {
            (Id::Race, Both, double_click)
        }
        Race::Scripted => (Id::Race, Both, last_seat),
        // Buyers cannot observe these races. A round without a sale is unknown anyway.
        Race::LostUpdate => (Id::Race, Seats, says(Pass, "buyers have bought")),
        Race::DuplicatePayment | Race::LostReply => (Id::Race, Money, says(Pass, "buyers have paid")),
        Race::PausedHolder { was_overtaken } => {
            // A late write either oversells, or is rejected for its stale fencing token.
            let late_writes = evidence.increase(|audit| audit.oversold + audit.stale_tokens_rejected);
            let result = if *was_overtaken && late_writes > 0 {
                says(Pass, "the paused holder wrote after its successor")
            } else {
                says(Unknown, "the paused holder did not write after its successor, so nothing was tested")
            };
            (Id::Race, Seats, result)
        }
        Race::Stepped { has_competed, has_one_instance } => {
            let result = match (has_competed, has_one_instance) {
                (true, _) => says(Pass, "both purchases had begun their critical section before one wrote"),
                (false, true) => {
                    says(Untested, "only one instance was up, so no purchase waited in the lock cluster")
                }
                (false, false) => says(Untested, "one purchase had written before the other read or waited"),
            };
            (Id::Race, if evidence.plan.clicks > 1 { Money } else { Seats }, result)
        }
        Race::Election(timeline) => match election::check(&evidence.burst.records, timeline) {
            Err(why) => (Id::Election, Seats, says(Unknown, why)),
            Ok(description) => (Id::Election, Seats, (Pass, description)),
        },
        Race::HeldLock(observed) => (Id::HeldLock, Seats, lock_survival::check(evidence, observed, checks)),
    };
    RaceCheck { id, subject, verdict, detail }
}

/// Whether the shop used another protection than the lock under test, which would then get the credit.
pub(super) fn was_substituted(evidence: &Evidence) -> bool {
    let service = match evidence.race {
        Race::DoubleClick => "checkout",
        Race::DuplicatePayment => "billing",
        _ => return false,
    };
    evidence.plan.charge_strategy.is_some_and(|expected| {
        evidence.charge_strategy() != expected || evidence.lock_use.without_lock.contains(service)
    })
}

impl RaceCheck {
    /// Returns the entry for the round's `checks`. There is none if the buyers merely did not compete.
    pub(super) fn to_check(&self) -> Option<(CheckId, Invariant)> {
        let verdict = match self.verdict {
            Verdict::Pass => Outcome::Pass,
            Verdict::Fail => Outcome::Fail,
            Verdict::Untested if self.id == CheckId::Race => return None,
            _ => Outcome::Unknown,
        };
        Some((self.id.clone(), Invariant { verdict, detail: self.detail.clone() }))
    }
}
