//! A lock is blamed for each extra charge, except those that the audit traces to a retry.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

#[test]
fn a_round_is_unknown_only_if_retries_explain_all_its_damage() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..500 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut evidence = evidence(Strategy::Raft);
        evidence.plan.payment_key = Some(PaymentKey::Fresh);
        evidence.plan.fault = "checkout.payment-request=duplicate".parse().ok();
        let mut count = |chance| if random.random_bool(chance) { random.random_range(1..9) } else { 0 };
        let [by_retries, by_races, without_ticket, unpaid, over_refunded] =
            [0.7, 0.2, 0.1, 0.1, 0.1].map(&mut count);
        let audit = &mut evidence.audits.as_mut().unwrap()[0];
        audit.double_charged = by_retries + by_races;
        audit.charged_by_retries = by_retries;
        audit.charged_without_ticket = without_ticket;
        audit.ticket_without_charge = unpaid;
        for (name, damage) in [
            ("I3", by_retries + by_races + without_ticket + unpaid),
            ("I4", by_retries + by_races),
            ("I5", over_refunded),
            ("I11", by_retries),
        ] {
            if damage > 0 {
                violate_invariant(&mut evidence, name);
            }
        }
        let expected = match (by_races + without_ticket + unpaid + over_refunded, by_retries) {
            (0, 0) => StrategyVerdict::Pass,
            (0, _) => StrategyVerdict::Unknown,
            _ => StrategyVerdict::Fail,
        };
        let report = experiment(&evidence, Race::Repeats);
        assert_eq!(report.verdict, expected, "seed {seed}: {}", report.reason);
        assert_eq!(report.reason.contains("late or lost"), expected == StrategyVerdict::Unknown);
        assert_eq!(report.double_charged, by_retries + by_races);
        seen.insert(expected);
    }
    assert_eq!(seen.len(), 3);
}
