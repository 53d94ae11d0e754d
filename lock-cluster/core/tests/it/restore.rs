//! Restores a lost cluster's backup into a new cluster, whose tokens must be higher than all the old ones.
//!
//! The lost cluster may have granted locks after the backup, so the token floor includes a margin.

use lock_core::*;
use proptest::prelude::*;

use crate::histories::{Step, TimedStep, history};

/// Clocks start above zero, so that they have room to jump backwards.
const START_MS: u64 = 10_000;

/// Applies a history's plain commands (`Step::Apply`), and returns the granted tokens.
fn apply_all(state: &mut LockState, clock_ms: &mut u64, steps: &[TimedStep]) -> Vec<u64> {
    let mut tokens = Vec::new();
    for (clock_delta_ms, step) in steps {
        *clock_ms = clock_ms.saturating_add_signed(*clock_delta_ms);
        let Step::Apply(command) = step else { continue };
        // A random floor could exceed the margin, which covers only grants.
        if matches!(command, Command::RaiseTokenFloor { .. }) {
            continue;
        }

        let applied = state.apply(ClusterTime::from_ms(*clock_ms), command.clone());
        for event in applied.events {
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
        before_backup in history(),
        after_backup in history(),
        before_restore in history(),
        after_restore in history(),
    ) {
        // The old cluster keeps granting locks after its backup.
        let mut old_cluster = LockState::new();
        let mut clock_ms = START_MS;
        let mut old_tokens = apply_all(&mut old_cluster, &mut clock_ms, &before_backup);
        let backup = old_cluster.snapshot();
        old_tokens.extend(apply_all(&mut old_cluster, &mut clock_ms, &after_backup));

        // A restore must be safe even if the new cluster has already been used.
        let mut new_cluster = LockState::new();
        let mut clock_ms = START_MS;
        let tokens_before_restore = apply_all(&mut new_cluster, &mut clock_ms, &before_restore);

        // Restore, allowing for two grants per step since the backup.
        let margin = after_backup.len() as u64 * 2;
        let backup_token = LockState::restore(backup).unwrap().last_token();
        let floor = FencingToken::new(backup_token.get() + margin);
        new_cluster.apply(ClusterTime::from_ms(clock_ms), Command::RaiseTokenFloor { floor });
        let mut tokens_after_restore = apply_all(&mut new_cluster, &mut clock_ms, &after_restore);

        // Restoring the same backup again must not lower the tokens.
        new_cluster.apply(ClusterTime::from_ms(clock_ms), Command::RaiseTokenFloor { floor });
        tokens_after_restore.extend(apply_all(&mut new_cluster, &mut clock_ms, &after_backup));

        prop_assert!(tokens_before_restore.is_sorted_by(|a, b| a < b));
        prop_assert!(tokens_after_restore.is_sorted_by(|a, b| a < b));
        let highest = old_tokens.iter().chain(&tokens_before_restore).max().copied().unwrap_or(0);
        if let Some(lowest) = tokens_after_restore.iter().min() {
            prop_assert!(*lowest > highest, "{lowest} was granted after {highest}");
        }
    }
}
