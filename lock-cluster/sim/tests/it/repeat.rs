//! Determinism: a seed always produces the same run.

use lock_sim::{Plan, run};

#[test]
#[ignore = "slow"]
fn a_seed_repeats_bit_for_bit() {
    let seeds: &[u64] = if testkit::is_thorough() { &[1, 7, 42] } else { &[1] };
    for &seed in seeds {
        let plan = Plan::new(seed);
        let first = run(&plan);
        let second = run(&plan);

        assert_eq!(first.hash, second.hash, "seed {seed}");
        assert_eq!(first.events, second.events, "seed {seed}");
        assert_eq!(first.counts, second.counts);
    }
}

#[test]
#[ignore = "slow"]
fn a_readable_trace_does_not_change_the_run() {
    let plan = Plan::new(3);
    let hash_only = run(&plan);
    let with_text = run(&Plan { readable: true, ..plan });

    assert_eq!(hash_only.hash, with_text.hash);
    assert!(hash_only.lines.is_empty());
    assert_eq!(with_text.lines.len() as u64, with_text.events);
}

#[test]
#[ignore = "slow"]
fn different_seeds_produce_different_runs() {
    assert_ne!(run(&Plan::new(1)).hash, run(&Plan::new(2)).hash);
}
