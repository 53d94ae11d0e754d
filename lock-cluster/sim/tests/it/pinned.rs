//! Regression seeds, each of which reaches a rare case. A code change can make a seed miss its case, so each
//! rule also has its own test.

use lock_sim::{Plan, run};

#[track_caller]
fn assert_no_violations(seed: u64, nodes: u64) {
    let plan = Plan { nodes, ..Plan::new(seed) };
    let report = run(&plan);
    assert!(
        report.violations.is_empty(),
        "{:#?}\nrepeat it with: {}",
        report.violations,
        plan.replay_command()
    );
}

/// The cluster makes one membership change at a time, because openraft can panic if two overlap and one of
/// them removes the leader.
#[test]
#[ignore = "slow"]
fn membership_changes_are_serialized() {
    for seed in [82, 113, 128] {
        assert_no_violations(seed, 5);
    }
}

/// A learner can become the leader after a crash during a membership change. It must accept membership
/// changes like any other leader, or the interrupted change cannot be undone.
#[test]
#[ignore = "slow"]
fn a_learner_that_leads_can_be_made_a_voter() {
    assert_no_violations(5046, 5);
}
