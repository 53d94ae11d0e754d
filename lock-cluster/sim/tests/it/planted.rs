//! Each planted bug is found within few seeds. This proves that the checks work.

use lock_sim::{Plan, Plant, run};

/// Few seeds lose an acknowledged write. This one does, so trying it first saves minutes.
const LOSES_A_WRITE: u64 = 192;

/// Asserts that `check` finds the bug in one of the seeds up to `seed_max`.
fn assert_found(plant: Plant, check: &str, seed_max: u64) {
    let finds = |seed: u64| {
        let plan = Plan { plant: Some(plant), ..Plan::new(seed) };
        let report = run(&plan);
        report.violations.iter().any(|violation| violation.starts_with(check))
    };
    let first = (plant == Plant::AcknowledgeBeforeFlush).then_some(LOSES_A_WRITE);
    assert!(
        first.into_iter().chain(1..=seed_max).any(finds),
        "{check} does not find {plant:?} in {seed_max} seeds"
    );
}

#[test]
fn a_grant_without_a_durable_majority_is_found_in_the_replicas() {
    assert_found(Plant::AcknowledgeBeforeFlush, "agreement", 200);
}

#[thorough::only]
#[test]
fn a_grant_without_a_durable_majority_is_found_by_the_clients() {
    assert_found(Plant::AcknowledgeBeforeFlush, "history", 200);
}

#[thorough::only]
#[test]
fn a_grant_without_a_durable_majority_cannot_be_explained_by_one_lock() {
    assert_found(Plant::AcknowledgeBeforeFlush, "linear", 200);
}

#[test]
fn a_snapshot_without_the_remembered_answers_is_found_in_the_replicas() {
    assert_found(Plant::ForgetAnswersInSnapshots, "agreement", 60);
}

#[test]
fn a_snapshot_without_the_remembered_answers_is_found_by_the_clients() {
    assert_found(Plant::ForgetAnswersInSnapshots, "history", 60);
}

#[test]
fn an_expiry_that_ignores_keep_alives_is_found_by_the_clients() {
    assert_found(Plant::ExpireRegardless, "history", 10);
}

#[test]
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
