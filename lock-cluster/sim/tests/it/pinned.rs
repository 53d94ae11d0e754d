//! Seeds that once found an error. The events of a seed change with the program, so the code that was fixed
//! also has tests for these errors.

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

/// Two changes of members at the same time, one of which removed the leader, caused a panic in the consensus
/// library. Now they are made one after the other.
#[thorough::only]
#[test]
fn changes_of_members_are_made_one_after_the_other() {
    for seed in [82, 113, 128] {
        assert_no_violations(seed, 5);
    }
}

/// The leader crashed during a change of members, and the next leader was a learner, which rejected the
/// change back. A learner that leads now makes changes like any other leader.
#[thorough::only]
#[test]
fn a_learner_that_leads_can_be_made_a_voter() {
    assert_no_violations(5046, 5);
}
