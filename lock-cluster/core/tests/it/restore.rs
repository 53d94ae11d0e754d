//! Restores a lost cluster's backup into a new cluster, whose tokens must be higher than all the old ones.
//!
//! The lost cluster may have granted locks after the backup, so the token floor includes a margin.

use lock_core::*;
use proptest::prelude::*;

use crate::histories::{Step, Timed, history};

/// Applies the commands of a history, and returns the granted tokens.
fn apply_all(state: &mut LockState, clock: &mut u64, steps: &[Timed]) -> Vec<u64> {
    let mut tokens = Vec::new();
    for (moved, step) in steps {
        *clock = clock.saturating_add_signed(*moved);
        let Step::Apply(command) = step else { continue };
        // Only the test itself raises the tokens.
        if matches!(command, Command::RaiseTokenFloor { .. }) {
            continue;
        }
        for event in state.apply(ClusterTime::from_ms(*clock), command.clone()).events {
            if let Event::Granted { fencing_token, .. } = event {
                tokens.push(fencing_token.get());
            }
        }
    }
    tokens
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn tokens_are_higher_than_all_earlier_ones_after_a_restore(
        before in history(), after in history(), own in history(), later in history(),
    ) {
        let (mut lost, mut clock) = (LockState::new(), 10_000);
        let mut seen = apply_all(&mut lost, &mut clock, &before);
        let backup = lost.snapshot();
        seen.extend(apply_all(&mut lost, &mut clock, &after));

        // It must be safe even if the new cluster was used before the restore.
        let (mut new, mut clock) = (LockState::new(), 10_000);
        let own = apply_all(&mut new, &mut clock, &own);
        let margin = after.len() as u64 * 2;
        let floor = FencingToken::new(LockState::restore(backup).unwrap().last_token().get() + margin);
        new.apply(ClusterTime::from_ms(clock), Command::RaiseTokenFloor { floor });
        let mut later = apply_all(&mut new, &mut clock, &later);
        // Restoring the same backup again must not lower the tokens.
        new.apply(ClusterTime::from_ms(clock), Command::RaiseTokenFloor { floor });
        later.extend(apply_all(&mut new, &mut clock, &after));

        prop_assert!(own.is_sorted_by(|a, b| a < b));
        prop_assert!(later.is_sorted_by(|a, b| a < b));
        let highest = seen.iter().chain(&own).max().copied().unwrap_or(0);
        if let Some(lowest) = later.iter().min() {
            prop_assert!(*lowest > highest, "{lowest} was granted after {highest}");
        }
    }
}
