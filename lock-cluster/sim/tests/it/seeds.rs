//! Runs the simulation with 320 seeds, split into tests that run in parallel. Without `THOROUGH`, each test
//! tries a fixed sample. For thousands: `lock-sim run --seeds 1..5000`.

use std::ops::RangeInclusive;

use lock_sim::{Counts, Plan, run};

fn assert_no_violations(seeds: RangeInclusive<u64>, nodes: u64) {
    let mut counts = Counts::new();
    let sample_size = if testkit::is_thorough() { usize::MAX } else { 3 };
    let seeds = testkit::sample(seeds, sample_size);
    let runs = seeds.len() as u64;

    for seed in seeds {
        let plan = Plan { nodes, ..Plan::new(seed) };
        let report = run(&plan);
        for (event, count) in report.counts {
            *counts.entry(event).or_default() += count;
        }
        assert!(
            report.violations.is_empty(),
            "seed {seed}: {:#?}\nrepeat it with: {}",
            report.violations,
            plan.replay_command()
        );
    }

    // The runs prove nothing unless locks were granted, liveness was checked, and the linearizability search
    // covered most of the history.
    assert!(counts["grants"] > 20 * runs, "{runs} runs: {counts:?}");
    assert!(counts["demands for progress"] >= runs, "{counts:?}");
    assert!(counts["windows of history explained"] > counts["windows of history skipped"], "{counts:?}");
}

#[test]
#[ignore = "slow"]
fn three_nodes_with_seeds_between_1_and_60() {
    assert_no_violations(1..=60, 3);
}

#[test]
#[ignore = "slow"]
fn three_nodes_with_seeds_between_61_and_120() {
    assert_no_violations(61..=120, 3);
}

#[test]
#[ignore = "slow"]
fn three_nodes_with_seeds_between_121_and_180() {
    assert_no_violations(121..=180, 3);
}

#[test]
#[ignore = "slow"]
fn three_nodes_with_seeds_between_181_and_240() {
    assert_no_violations(181..=240, 3);
}

#[test]
#[ignore = "slow"]
fn five_nodes_with_seeds_between_241_and_270() {
    assert_no_violations(241..=270, 5);
}

#[test]
#[ignore = "slow"]
fn five_nodes_with_seeds_between_271_and_300() {
    assert_no_violations(271..=300, 5);
}

/// With a single node, durability depends on one disk alone.
#[test]
fn a_lone_node_with_seeds_between_301_and_320() {
    assert_no_violations(301..=320, 1);
}
