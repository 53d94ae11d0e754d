//! The lock alone guarantees nothing for a holder that has lost its lock. So its damage is a failure only
//! with evidence that no holder did.

use super::*;
use crate::LockCounters;
use crate::Verdict::{Damage, Fail, Pass, Unknown, Untested};
use crate::shop::{Fault, Rule};

#[test]
fn the_verdict_on_the_lock_alone_depends_on_whether_a_holder_lost_its_lock() {
    // (lost locks in the metrics, an active fault, the verdict without damage, and with damage)
    let cases = [
        (Some(0), None, Pass, Fail),
        (Some(0), Some("pause=1s"), Pass, Fail),
        (Some(1), None, Untested, Damage),
        (None, None, Pass, Unknown),
        (None, Some("delay=1s"), Pass, Unknown),
        (None, Some("pause=9s"), Untested, Damage),
    ];
    for (service, invariant) in [("inventory", I2), ("checkout", I4), ("billing", I3)] {
        for (lost, effect, if_clean, if_damaged) in cases {
            let mut evidence = correct_round(Strategy::RaftUnfenced);
            evidence.plan.charge_strategy = Some(ChargeStrategy::RaftUnfenced);
            // A double click puts the money at risk, too.
            let mut second_click = evidence.burst.records[0].clone();
            second_click.response.replayed = true;
            evidence.burst.add(second_click);

            let others = LockCounters::SERVICES.into_iter().filter(|other| *other != service);
            evidence.lost_locks = others.map(|other| (other, 0)).chain(lost.map(|n| (service, n))).collect();
            evidence.faults.extend(effect.map(|effect| Fault {
                point: format!("{service}.critical-section"),
                rule: Rule { effect: effect.to_owned(), percent: 100, scope: None },
            }));

            assert_eq!(round(&evidence).verdict, if_clean, "{service}, {lost:?}, {effect:?}");
            violate_invariant(&mut evidence, invariant);
            let report = round(&evidence);
            assert_eq!(report.verdict, if_damaged, "{service}, {lost:?}, {effect:?}");
            assert_eq!(report.reason.contains("/metrics"), if_damaged == Unknown, "{}", report.reason);
        }
    }
}

#[test]
fn a_lock_that_another_service_lost_excuses_nothing() {
    let mut evidence = correct_round(Strategy::RaftUnfenced);
    evidence.lost_locks = [("inventory", 0), ("checkout", 3), ("billing", 3)].into();
    violate_invariant(&mut evidence, I2);
    assert_eq!(round(&evidence).verdict, Fail);
}

#[test]
fn unprotected_money_prevents_a_pass_only_if_a_request_was_repeated() {
    let mut evidence = correct_round(Strategy::RaftUnfenced);
    evidence.plan.charge_strategy = Some(ChargeStrategy::None);
    assert_eq!(round(&evidence).verdict, Pass);

    let mut second_click = evidence.burst.records[0].clone();
    second_click.response.replayed = true;
    evidence.burst.add(second_click);
    assert_eq!(round(&evidence).verdict, Untested);
}

#[test]
fn only_the_lock_alone_may_lose_a_released_seat() {
    // (strategy, declined cards, the counter's error, expected)
    let cases = [
        (Strategy::RaftUnfenced, 1, -1, Damage),
        (Strategy::RaftUnfenced, 1, 1, Fail),
        (Strategy::RaftUnfenced, 0, -1, Fail),
        (Strategy::Raft, 1, -1, Fail),
    ];
    for (strategy, declined, error, expected) in cases {
        let mut evidence = correct_round(strategy);
        evidence.lost_locks = LockCounters::SERVICES.map(|service| (service, 0)).into();
        violate_invariant(&mut evidence, I1);
        let audit = first_audit(&mut evidence);
        audit.purchases.declined = declined;
        audit.available = audit.capacity - audit.held - audit.sold + error;
        assert_eq!(round(&evidence).verdict, expected, "{strategy}, {declined}, {error}");
    }
}

#[test]
fn unprotected_money_does_not_excuse_a_lost_purchase_that_was_sent_once() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.charge_strategy = Some(ChargeStrategy::None);
    evidence.kept.lost.push("p-1".into());
    assert_eq!(round(&evidence).verdict, Fail);
}
