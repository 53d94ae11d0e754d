//! Judges one round.
//!
//! A violated invariant is a *fail* if the settings guarantee it, and otherwise expected *damage*. Without
//! either, missing evidence makes the round *unknown*. A clean round is a *pass* only if its race took place
//! and its settings guarantee the result. Otherwise it is *untested*.

use ticketing_types::audit::{InvariantId, Verdict as Outcome};

use super::checks::{self, CheckId, Checks};
use super::contention::Contention;
use super::guarantees::{Guarantee, Guarantees};
use super::invariants::{Subject, unknown};
use super::reasons::round_reason;
use super::{Verdict, race, retries};
use crate::{Evidence, Race, RoundReport};

/// What a round shows about each of the shop's two protections.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Protections {
    /// The verdict on the protection against overselling.
    pub seats: Verdict,
    /// The verdict on the protection against double charges.
    pub charges: Verdict,
    /// The verdict on the one that the round's race is about.
    pub tested: Verdict,
    /// Whether that race took place.
    pub has_raced: bool,
    /// Whether the race is about a lock, but retries caused all extra charges. They say nothing about it.
    pub has_only_retry_charges: bool,
    /// Whether the shop used another protection than the one that the race should test.
    pub was_substituted: bool,
    /// How often buyers competed.
    pub contention: Contention,
}

/// Judges one round.
pub fn round(evidence: &Evidence) -> RoundReport {
    let contention = Contention::of(evidence);
    let guarantees = Guarantees::of(evidence);
    let mut checks = checks::all(evidence);
    let race = race::check(evidence, contention, &checks);
    let problems = problems(evidence, guarantees, &mut checks);
    let has_raced = race.verdict == Verdict::Pass;

    let verdict_of_race = match evidence.race {
        // The Raft log has decided about this lock.
        Race::HeldLock(_) => race.verdict,
        _ if has_raced && !guarantees.cover(evidence, contention) => Verdict::Untested,
        _ => race.verdict,
    };
    let verdict = problems.iter().map(|&(_, verdict)| verdict).fold(verdict_of_race, Verdict::max);

    let has_unknown =
        race.verdict == Verdict::Unknown || problems.iter().any(|(_, v)| *v == Verdict::Unknown);
    let verdict_on = |subject, is_contested: bool, guarantee| {
        let is_contested = if race.subject == subject { has_raced } else { is_contested };
        let own_problem = problems.iter().filter(|(about, _)| *about == subject).map(|&(_, v)| v).max();
        match own_problem {
            Some(verdict) => verdict,
            None if has_unknown => Verdict::Unknown,
            None if is_contested && guarantee != Guarantee::None => Verdict::Pass,
            None => Verdict::Untested,
        }
    };
    let seats = verdict_on(Subject::Seats, contention.last_seats > 0, guarantees.seats);
    let charges = verdict_on(Subject::Money, contention.double_clicks > 0, guarantees.charges);
    let has_only_retry_charges = charges == Verdict::Damage && retries::explain_all_charges(evidence);
    let tested = match (&evidence.race, race.subject) {
        (Race::HeldLock(_), _) | (_, Subject::Both) => verdict,
        (_, Subject::Seats) => seats,
        (_, Subject::Money) if has_only_retry_charges => Verdict::Untested,
        (_, Subject::Money) => charges,
    };

    checks.extend(race.to_check());
    let was_substituted = race::was_substituted(evidence);
    let protections = Protections {
        seats,
        charges,
        tested,
        has_raced,
        has_only_retry_charges,
        was_substituted,
        contention,
    };
    let mut report = RoundReport::new(evidence, checks, verdict, protections);
    report.reason = round_reason(&report, &race);
    report
}

/// Returns the subject and the verdict of each check that did not pass. Adds a check if a violation has a
/// cause that makes it unknown.
fn problems(evidence: &Evidence, guarantees: Guarantees, checks: &mut Checks) -> Vec<(Subject, Verdict)> {
    let is_invalidated = retries::have_invalidated_round(evidence);
    if is_invalidated {
        checks.insert(CheckId::Retries, retries::check(evidence));
    }

    let mut problems = Vec::new();
    let mut needs_lock_counts = false;
    for (id, check) in checks.iter() {
        let verdict = match (check.verdict, guarantees.of_check(id)) {
            (Outcome::Pass, _) => continue,
            (Outcome::Unknown, _) => Verdict::Unknown,
            (Outcome::Fail, _) if is_invalidated && retries::can_fail_check(id) => continue,
            (Outcome::Fail, Guarantee::Full) => Verdict::Fail,
            // Server errors are a defect, not the race that the round shows.
            (Outcome::Fail, _) if *id == InvariantId::I9.into() => Verdict::Unknown,
            (Outcome::Fail, Guarantee::UnlessLockWasLost) => {
                needs_lock_counts = true;
                Verdict::Unknown
            }
            (Outcome::Fail, Guarantee::None) => Verdict::Damage,
        };
        // A held lock's session may have expired, so only a violated guarantee counts in that round.
        if verdict == Verdict::Fail || !matches!(evidence.race, Race::HeldLock(_)) {
            problems.push((id.subject(), verdict));
        }
    }

    if needs_lock_counts {
        let detail = "the lock alone allowed damage, but the instances' /metrics do not say whether a holder \
                      had lost its lock";
        checks.insert(CheckId::LostLocks, unknown(detail.into()));
    }
    problems
}
