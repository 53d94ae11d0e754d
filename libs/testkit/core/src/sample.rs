//! Picks a fixed subset of a test's cases, for tests that would be too slow with all of them.

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

/// Returns `count` of these cases, or all if there are fewer. Each run gets the same ones.
pub fn sample<T>(cases: impl IntoIterator<Item = T>, count: usize) -> Vec<T> {
    let mut cases: Vec<T> = cases.into_iter().collect();
    // The seed is fixed, so that a failure can be reproduced.
    cases.shuffle(&mut StdRng::seed_from_u64(1));
    cases.truncate(count);
    cases
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::sample;

    #[test]
    fn a_sample_is_repeatable_and_is_not_just_the_first_cases() {
        let cases = sample(0..1000, 20);

        assert_eq!(cases, sample(0..1000, 20), "the same cases each time");
        assert_eq!(BTreeSet::from_iter(&cases).len(), 20, "no duplicates");
        assert!(cases.iter().any(|&case| case >= 500), "{cases:?}");
        assert_eq!(sample(0..3, 20).len(), 3, "all cases if there are too few");
    }
}
