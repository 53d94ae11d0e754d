//! Regression seeds that once found a bug. A code change can make a seed miss its bug, so each fix also has
//! its own test.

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

/// Two concurrent membership changes, one of which removed the leader, made openraft panic. Changes are now
/// serialized.
#[thorough::only]
#[test]
fn membership_changes_are_serialized() {
    for seed in [82, 113, 128] {
        assert_no_violations(seed, 5);
    }
}

/// The leader crashed during a membership change. Its successor was a learner, and rejected the request to
/// undo the change. A learner that is the leader now accepts changes like any other.
#[thorough::only]
#[test]
fn a_learner_that_leads_can_be_made_a_voter() {
    assert_no_violations(5046, 5);
}
