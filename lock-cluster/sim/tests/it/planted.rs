//! Tests the checkers: each planted bug must be found within a bounded number of seeds.

use lock_sim::{Plan, Plant, run};

/// Returns a seed known to reveal this bug quickly. It only saves time: if it finds nothing, the others are
/// tried.
fn known_seed(plant: Plant) -> Option<u64> {
    match plant {
        // Few seeds lose an acknowledged write.
        Plant::AcknowledgeBeforeFlush => Some(192),
        // Seed 1 finds it too, but takes fifteen times as long.
        Plant::ExpireRegardless => Some(4),
        _ => None,
    }
}

/// Asserts that `check` finds the bug in one of the seeds up to `seed_max`. A check's name is the prefix of
/// its violations.
fn assert_found(plant: Plant, check: &str, seed_max: u64) {
    let finds_bug = |seed: u64| {
        let plan = Plan { plant: Some(plant), ..Plan::new(seed) };
        let report = run(&plan);
        report.violations.iter().any(|violation| violation.starts_with(check))
    };

    let mut seeds = known_seed(plant).into_iter().chain(1..=seed_max);
    assert!(seeds.any(finds_bug), "{check} does not find {plant:?} in {seed_max} seeds");
}

#[test]
#[ignore = "slow"]
fn a_grant_without_a_durable_majority_is_found_in_the_replicas() {
    assert_found(Plant::AcknowledgeBeforeFlush, "agreement", 200);
}

#[test]
#[ignore = "slow"]
fn a_grant_without_a_durable_majority_is_found_by_the_clients() {
    assert_found(Plant::AcknowledgeBeforeFlush, "history", 200);
}

#[test]
#[ignore = "slow"]
fn a_grant_without_a_durable_majority_is_not_linearizable() {
    assert_found(Plant::AcknowledgeBeforeFlush, "linear", 200);
}

#[test]
#[ignore = "slow"]
fn a_snapshot_without_the_remembered_responses_is_found_in_the_replicas() {
    assert_found(Plant::ForgetAnswersInSnapshots, "agreement", 60);
}

#[test]
#[ignore = "slow"]
fn a_snapshot_without_the_remembered_responses_is_found_by_the_clients() {
    assert_found(Plant::ForgetAnswersInSnapshots, "history", 60);
}

#[test]
#[ignore = "slow"]
fn an_expiry_that_ignores_keep_alives_is_found_by_the_clients() {
    assert_found(Plant::ExpireRegardless, "history", 10);
}

#[test]
#[ignore = "slow"]
fn deadlines_that_suit_only_loopback_are_found_while_faults_last() {
    assert_found(Plant::LoopbackDeadlines, "progress", 20);
}

#[test]
fn the_command_that_repeats_a_run_names_the_planted_bug() {
    let mut plan = Plan::new(7);
    assert!(!plan.replay_command().contains("plant"));

    plan.plant = Some(Plant::ExpireRegardless);
    let command = plan.replay_command();
    assert!(command.ends_with(" --plant expire-regardless"), "{command}");
}
