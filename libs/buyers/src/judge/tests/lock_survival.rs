//! Generated rounds in which a lock is held across an election, by a correct or a broken cluster.

use lock_api::ActionKind::{self, *};
use lock_api::{Holder, LoggedAction, LoggedEntry};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::held_lock::observations::Election;

const CASES: u64 = 200;
const LOCK: &str = "event/last";

struct Case {
    random: StdRng,
    evidence: Evidence,
    seen: Observations,
    token: u64,
    /// The position of the holder's grant in the log.
    grant_at: usize,
}

fn entry(kind: ActionKind, name: &str, token: Option<u64>) -> LoggedEntry {
    let action = LoggedAction { kind, name: Some(name.to_owned()), token };
    LoggedEntry { index: 0, term: 1, committed: true, action: Some(action), more: 0 }
}

/// Actions that do not affect the holder.
fn noise(random: &mut StdRng) -> Vec<LoggedEntry> {
    let entries = (0..random.random_range(0..4)).map(|_| match random.random_range(0..5) {
        4 => entry(Acquire, LOCK, None),
        kind => entry([Acquire, Grant, Release, Expire][kind], "event/other", Some(1)),
    });
    entries.collect()
}

impl Case {
    fn kept(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let token = random.random_range(10..1000);
        let mut log = vec![entry(Acquire, LOCK, Some(token - 1)), entry(Release, LOCK, Some(token - 1))];
        log[0].more = random.random_range(0..2);
        log.extend(noise(&mut random));
        let grant_at = log.len();
        log.push(entry([Acquire, Grant][random.random_range(0..2)], LOCK, Some(token)));
        log.extend(noise(&mut random));
        log.push(entry(NewLeader, "", None));
        log.extend(noise(&mut random));
        let holder = Holder { acquire_id: 1, label: "inventory-1".into(), fencing_token: token, held_ms: 0 };
        let seen = Observations {
            name: LOCK.into(),
            holder: Some(holder.clone()),
            waiter: Some("inventory-2".into()),
            partitioned: Some(1),
            election: Some(Election { leader: 2, term: 2 }),
            log,
            holder_after: Some(holder),
            has_waiter_after: true,
        };
        let mut evidence = evidence(Strategy::RaftUnfenced);
        evidence.plan.charge_strategy = Some(ChargeStrategy::Unique);
        for record in &mut evidence.burst.records {
            record.answer.charge_strategy = Some(ChargeStrategy::Unique);
        }
        Self { random, evidence, seen, token, grant_at }
    }

    /// The rival's grant is the last entry.
    fn forgotten(seed: u64) -> Self {
        let mut case = Self::kept(seed);
        let kind = [Acquire, Grant][case.random.random_range(0..2)];
        case.seen.log.push(entry(kind, LOCK, Some(case.token + 1)));
        case.seen.holder_after = None;
        if case.random.random_bool(0.8) {
            case.oversell();
        }
        case
    }

    fn oversell(&mut self) {
        self.evidence.audits = Some(vec![audit(&self.evidence.plan, 3)]);
        violate_invariant(&mut self.evidence, "I2");
    }

    fn position_after_grant(&mut self) -> usize {
        self.random.random_range(self.grant_at + 1..self.seen.log.len())
    }

    fn end_grant(&mut self, kind: ActionKind) {
        let at = self.position_after_grant();
        self.seen.log.insert(at, entry(kind, LOCK, Some(self.token)));
    }

    fn hide_action(&mut self) {
        let at = self.position_after_grant();
        self.seen.log[at].more = 1;
    }

    fn judge(&self) -> RoundReport {
        held_lock(&self.evidence, &self.seen)
    }
}

type Change = fn(&mut Case);

fn assert_untested(start: fn(u64) -> Case, changes: &[(Change, &str)]) {
    for seed in 0..CASES {
        for (change, why) in changes {
            let mut case = start(seed);
            change(&mut case);
            let side = strategy(Strategy::RaftUnfenced, vec![case.judge()]);
            let reason = &side.reason;
            assert_eq!(side.verdict, StrategyVerdict::RaceNotReproduced, "seed {seed}: {why}");
            assert!(reason.contains(why), "seed {seed}: {reason}");
            assert_eq!(reason.contains("oversold 1 seat"), side.rounds[0].oversold == 1, "{reason}");
        }
    }
}

#[test]
fn a_lock_that_the_new_leader_confirms_passes_even_if_the_log_is_too_short() {
    for seed in 0..CASES {
        let mut case = Case::kept(seed);
        assert_eq!(case.judge().verdict, StrategyVerdict::Pass, "seed {seed}");
        case.seen.log.drain(..=case.grant_at);
        assert_eq!(case.judge().verdict, StrategyVerdict::Pass, "seed {seed}");
    }
}

#[test]
fn a_second_grant_of_a_held_lock_fails_even_if_the_first_ends_later() {
    for seed in 0..CASES {
        let mut case = Case::forgotten(seed);
        case.seen.log.push(LoggedEntry { more: 1, ..entry(Expire, LOCK, Some(case.token)) });
        let report = case.judge();
        assert_eq!(report.verdict, StrategyVerdict::Fail, "seed {seed}");
        assert!(report.reason.starts_with("the cluster granted the lock again"), "{}", report.reason);
    }
}

#[test]
fn a_lost_lock_is_untested_unless_the_log_rules_out_an_expiry_or_release() {
    assert_untested(
        Case::forgotten,
        &[
            (|case| case.end_grant(Expire), "session expired"),
            (|case| case.end_grant(Release), "was released"),
            (Case::hide_action, "does not show why"),
            (|case| drop(case.seen.log.drain(..=case.grant_at)), "does not show why"),
            (|case| case.seen.log.last_mut().unwrap().committed = false, "does not show why"),
        ],
    );
}

#[test]
fn a_held_lock_is_untested_if_any_evidence_is_missing() {
    assert_untested(
        Case::kept,
        &[
            (|case| case.seen.holder = None, "did not report the first"),
            (|case| case.seen.waiter = None, "no rival waited"),
            (|case| case.seen.partitioned = None, "partitioned"),
            (|case| case.seen.election = None, "new leader in time"),
            (|case| case.seen.holder_after = None, "did not confirm the holder"),
            (|case| case.seen.holder_after.as_mut().unwrap().fencing_token += 1, "did not confirm"),
            (|case| case.seen.holder_after.as_mut().unwrap().label.clear(), "did not confirm"),
            (|case| case.seen.has_waiter_after = false, "after the election"),
            (Case::oversell, "may have expired later"),
            (|case| case.evidence.audits = None, "could not be read"),
            (|case| case.evidence.burst.records[0].answer = answer(503, None), "holder got no ticket"),
            (|case| case.evidence.burst.records.truncate(2), "no rival got"),
        ],
    );
}

#[test]
fn a_double_charge_fails_whatever_happened_to_the_seat_lock() {
    let mut case = Case::forgotten(0);
    case.end_grant(Expire);
    violate_invariant(&mut case.evidence, "I4");
    assert_eq!(case.judge().verdict, StrategyVerdict::Fail);
}
