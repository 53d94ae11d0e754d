//! Tests that extra charges fail a round, unless the audit traces all of them to billing's retries.
//!
//! A retry with a fresh idempotency key charges the card again, which no lock can prevent.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

#[test]
fn a_round_is_unknown_only_if_retries_explain_all_its_damage() {
    let mut covered_verdicts = std::collections::BTreeSet::new();
    for seed in 0..500 {
        let mut rng = StdRng::seed_from_u64(seed);
        // Each payment request is delivered twice, and with fresh keys only the lock protects the money.
        let mut evidence = correct_round(Strategy::Raft);
        evidence.plan.payment_key = Some(PaymentKey::Fresh);
        evidence.race = Race::DuplicatePayment;

        // Each kind of damage occurs with its own probability.
        let mut random_count =
            |probability| if rng.random_bool(probability) { rng.random_range(1..9) } else { 0 };
        let by_retries = random_count(0.7);
        let by_races = random_count(0.2);
        let without_ticket = random_count(0.1);
        let unpaid = random_count(0.1);
        let over_refunded = random_count(0.1);

        // Record the damage in the audit's counts and invariants.
        let audit = first_audit(&mut evidence);
        audit.double_charged = by_retries + by_races;
        audit.charged_by_retries = by_retries;
        audit.charged_without_ticket = without_ticket;
        audit.ticket_without_charge = unpaid;
        let damage_by_invariant = [
            (I3, by_retries + by_races + without_ticket + unpaid), // one charge per completed purchase
            (I4, by_retries + by_races),                           // one charge per idempotency key
            (I5, over_refunded),                                   // no refund beyond the charge
            (I11, by_retries),                                     // the services' records agree
        ];
        for (name, damage) in damage_by_invariant {
            if damage > 0 {
                violate_invariant(&mut evidence, name);
            }
        }

        let other_damage = by_races + without_ticket + unpaid + over_refunded;
        let expected = if other_damage > 0 {
            Verdict::Fail
        } else if by_retries > 0 {
            Verdict::Unknown
        } else {
            Verdict::Pass
        };

        let report = round(&evidence);
        assert_eq!(report.verdict, expected, "seed {seed}: {}", report.reason);
        assert_eq!(report.reason.contains("late or lost"), expected == Verdict::Unknown);
        assert_eq!(report.double_charged, by_retries + by_races);
        covered_verdicts.insert(expected);
    }
    assert_eq!(covered_verdicts.len(), 3, "the seeds cover pass, unknown and fail");
}

#[test]
fn a_lock_is_untested_and_not_damaged_if_retries_have_made_all_its_extra_charges() {
    for (by_races, expected) in [(0, Verdict::Untested), (1, Verdict::Damage)] {
        // A restart of billing loses responses, so the lock guarantees nothing with fresh keys.
        let mut evidence = Evidence { race: Race::DuplicatePayment, ..correct_round(Strategy::Raft) };
        evidence.plan.payment_key = Some(PaymentKey::Fresh);
        evidence.lock_use.billing_restarted = true;
        violate_invariant(&mut evidence, I4);
        first_audit(&mut evidence).double_charged = 8 + by_races;
        first_audit(&mut evidence).charged_by_retries = 8;

        assert_eq!(side(vec![round(&evidence)]).verdict, expected);
    }
}
