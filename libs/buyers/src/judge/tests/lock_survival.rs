//! Generated rounds in which a lock is held across an election, by a correct or a broken cluster.

use lock_api::ActionKind::{self, *};
use lock_api::{Holder, LoggedAction, LoggedEntry};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::held_lock::observations::{Election, Observations};

const SEEDS: u64 = 200;
const LOCK: &str = "event/last";

/// A generated round, which a test may change before judging it.
struct Case {
    rng: StdRng,
    evidence: Evidence,
    observed: Observations,
    /// The holder's fencing token.
    token: u64,
    /// The position of the holder's grant in the log.
    grant_index: usize,
}

/// Returns a committed log entry with one action.
fn entry(kind: ActionKind, name: &str, token: Option<u64>) -> LoggedEntry {
    let action = LoggedAction { kind, name: Some(name.to_owned()), token };
    LoggedEntry { index: 0, term: 1, committed: true, action: Some(action), more: 0 }
}

/// Returns up to three entries that do not affect the holder: a queued request, or an action on another lock.
fn unrelated_entries(rng: &mut StdRng) -> Vec<LoggedEntry> {
    let count = rng.random_range(0..4);
    let entries = (0..count).map(|_| match rng.random_range(0..5) {
        4 => entry(Acquire, LOCK, None),
        kind => entry([Acquire, Grant, Release, Expire][kind], "event/other", Some(1)),
    });
    entries.collect()
}

impl Case {
    /// The lock survived the election: the new leader reports the same holder, and a rival still waits.
    fn lock_kept(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let token = rng.random_range(10..1000);

        // An earlier holder has acquired and released the lock. Hidden actions (`more`) there do not matter.
        let mut log = vec![entry(Acquire, LOCK, Some(token - 1)), entry(Release, LOCK, Some(token - 1))];
        log[0].more = rng.random_range(0..2);
        log.extend(unrelated_entries(&mut rng));

        // The holder gets the lock, and then a new leader is elected.
        let grant_index = log.len();
        log.push(entry([Acquire, Grant][rng.random_range(0..2)], LOCK, Some(token)));
        log.extend(unrelated_entries(&mut rng));
        log.push(entry(NewLeader, "", None));
        log.extend(unrelated_entries(&mut rng));

        let holder = Holder { acquire_id: 1, label: "inventory-1".into(), fencing_token: token, held_ms: 0 };
        let observed = Observations {
            lock_name: LOCK.into(),
            holder: Some(holder.clone()),
            rival_instance: Some("inventory-2".into()),
            old_leader: Some(1),
            election: Some(Election { leader: 2, term: 2 }),
            log,
            holder_after: Some(holder),
            has_waiter_after: true,
        };

        // A unique index protects the money, so only the seats depend on the unfenced lock.
        let mut evidence = correct_round(Strategy::RaftUnfenced);
        evidence.plan.charge_strategy = Some(ChargeStrategy::Unique);
        for record in &mut evidence.burst.records {
            record.response.charge_strategy = Some(ChargeStrategy::Unique);
        }
        Self { rng, evidence, observed, token, grant_index }
    }

    /// The new leader forgot the lock and granted it to a rival, in the log's last entry. Most such cases
    /// also oversell.
    fn lock_forgotten(seed: u64) -> Self {
        let mut case = Self::lock_kept(seed);
        let kind = [Acquire, Grant][case.rng.random_range(0..2)];
        case.observed.log.push(entry(kind, LOCK, Some(case.token + 1)));
        case.observed.holder_after = None;
        if case.rng.random_bool(0.8) {
            case.oversell();
        }
        case
    }

    /// A rival got the lock without waiting, so the round ended before its partition.
    fn lock_granted_before_election(seed: u64) -> Self {
        let mut case = Self::lock_forgotten(seed);
        let Observations { lock_name, holder, log, .. } = case.observed;
        case.observed = Observations { lock_name, holder, log, ..Observations::default() };
        case
    }

    /// Makes the audit report three tickets for the two seats.
    fn oversell(&mut self) {
        self.evidence.events = new_events([audit(&self.evidence.plan, 3)]);
        violate_invariant(&mut self.evidence, I2);
    }

    /// Returns a random log position after the holder's grant.
    fn position_after_grant(&mut self) -> usize {
        self.rng.random_range(self.grant_index + 1..self.observed.log.len())
    }

    /// Inserts an expiry or a release of the holder's grant.
    fn end_grant(&mut self, kind: ActionKind) {
        let index = self.position_after_grant();
        self.observed.log.insert(index, entry(kind, LOCK, Some(self.token)));
    }

    /// Gives an entry after the grant a second action, which the log does not show.
    fn hide_action(&mut self) {
        let index = self.position_after_grant();
        self.observed.log[index].more = 1;
    }

    fn trim_log_past_grant(&mut self) {
        self.observed.log.drain(..=self.grant_index);
    }

    fn judge(&self) -> RoundReport {
        round(&Evidence { race: Race::HeldLock(self.observed.clone()), ..self.evidence.clone() })
    }
}

type Change = fn(&mut Case);

/// Asserts that each change makes the round inconclusive, with a reason that contains the text beside it.
fn assert_untested(new_case: fn(u64) -> Case, changes: &[(Change, &str)]) {
    for seed in 0..SEEDS {
        for (change, expected) in changes {
            let mut case = new_case(seed);
            change(&mut case);

            let report = side(vec![case.judge()]);
            let reason = &report.reason;
            assert_eq!(report.verdict, Verdict::Untested, "seed {seed}: {expected}");
            assert!(reason.contains(expected), "seed {seed}: {reason}");
            assert_eq!(reason.contains("oversold 1 seat"), report.rounds[0].oversold == 1, "{reason}");
        }
    }
}

#[test]
fn a_lock_that_the_new_leader_confirms_passes_even_if_the_log_is_too_short() {
    for seed in 0..SEEDS {
        let mut case = Case::lock_kept(seed);
        assert_eq!(case.judge().verdict, Verdict::Pass, "seed {seed}");

        case.trim_log_past_grant();
        assert_eq!(case.judge().verdict, Verdict::Pass, "seed {seed}");
    }
}

#[test]
fn a_second_grant_of_a_held_lock_fails_even_if_the_first_ends_later() {
    for seed in 0..SEEDS {
        let mut case = Case::lock_forgotten(seed);
        case.observed.log.push(LoggedEntry { more: 1, ..entry(Expire, LOCK, Some(case.token)) });
        let report = case.judge();
        assert_eq!(report.verdict, Verdict::Fail, "seed {seed}");
        assert!(report.reason.starts_with("the cluster granted the lock again"), "{}", report.reason);
    }
}

#[test]
fn a_second_grant_before_the_election_fails_unless_the_first_may_have_ended() {
    for seed in 0..SEEDS {
        let report = Case::lock_granted_before_election(seed).judge();
        assert_eq!(report.verdict, Verdict::Fail, "seed {seed}");
    }
    assert_untested(
        Case::lock_granted_before_election,
        &[
            (|case| case.end_grant(Expire), "session expired"),
            (|case| case.end_grant(Release), "was released"),
            (Case::hide_action, "no rival waited"),
            (Case::trim_log_past_grant, "no rival waited"),
        ],
    );
}

#[test]
fn a_lost_lock_is_untested_unless_the_log_rules_out_an_expiry_or_release() {
    assert_untested(
        Case::lock_forgotten,
        &[
            (|case| case.end_grant(Expire), "session expired"),
            (|case| case.end_grant(Release), "was released"),
            (Case::hide_action, "does not show why"),
            (Case::trim_log_past_grant, "does not show why"),
            (|case| case.observed.log.last_mut().unwrap().committed = false, "does not show why"),
        ],
    );
}

#[test]
fn a_held_lock_is_untested_if_any_evidence_is_missing() {
    assert_untested(
        Case::lock_kept,
        &[
            (|case| case.observed.holder = None, "did not report the first"),
            (|case| case.observed.rival_instance = None, "no rival waited"),
            (|case| case.observed.old_leader = None, "partitioned"),
            (|case| case.observed.election = None, "new leader in time"),
            (|case| case.observed.holder_after = None, "did not confirm the holder"),
            (|case| case.observed.holder_after.as_mut().unwrap().fencing_token += 1, "did not confirm"),
            (|case| case.observed.holder_after.as_mut().unwrap().label.clear(), "did not confirm"),
            (|case| case.observed.has_waiter_after = false, "after the election"),
            (Case::oversell, "may have expired later"),
            (|case| case.evidence.events = None, "could not be read"),
            (|case| case.evidence.burst.records[0].response = response(503, None), "holder got no ticket"),
            (|case| case.evidence.burst.records.truncate(2), "no rival got"),
        ],
    );
}

#[test]
fn a_double_charge_fails_whatever_happened_to_the_seat_lock() {
    let mut case = Case::lock_forgotten(0);
    case.end_grant(Expire);
    violate_invariant(&mut case.evidence, I4);
    assert_eq!(case.judge().verdict, Verdict::Fail);
}
