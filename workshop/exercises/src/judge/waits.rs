//! Finds out whether a polling loop gives up later. In such a loop, one *copy* (process) of the learner's
//! program waits for the other.
//!
//! The search treats a loop as endless after [`REPEATS_MAX`](crate::model::interleaving::REPEATS_MAX)
//! iterations. Here it runs for many more. If it ends, the judge searches again, skipping enough iterations
//! to reach that end.

use futures::future;

use super::runs::run_error;
use super::{Error, Failure, Judge, Verdict};
use crate::model::CopyId;
use crate::model::behaviour::Behaviour;
use crate::model::interleaving::Interleaving;
use crate::model::shop::Violation;
use crate::program::RunError;

/// The maximum number of searches. Each additional one handles a longer loop than the last.
const SEARCHES_MAX: usize = 4;
/// Extra iterations to skip, so that the loop ends well before the search stops following it.
const SPARE_ITERATIONS: usize = 5;

impl Judge<'_> {
    /// Searches all worlds, and follows each loop that gives up to its end.
    pub(super) async fn search_to_the_end(&mut self) -> Result<Verdict, Error> {
        let mut searches = 0;
        loop {
            self.waits.clear();
            let verdict = self.search_all_worlds().await?;
            searches += 1;
            // Any failure is final except a deadlock, which one of the loops may still resolve by giving up.
            if matches!(verdict.failure, Some(Failure { violation, .. }) if violation != Violation::Deadlock)
            {
                return Ok(verdict);
            }

            let is_last_search = searches == SEARCHES_MAX;
            let runs = self
                .waits
                .iter()
                .map(|(interleaving, who)| self.iterations_until_end(interleaving, *who, is_last_search));
            let mut remaining_per_loop = Vec::new();
            for result in future::join_all(runs).await {
                if let Some(remaining) = result? {
                    remaining_per_loop.push(remaining);
                }
            }
            // If no loop gives up, the search was right to treat them all as endless.
            let Some(remaining_max) = remaining_per_loop.into_iter().max() else { return Ok(verdict) };

            // Skipping changes the calls that the search sees, so it must learn them again.
            self.skipped_iterations += remaining_max + SPARE_ITERATIONS;
            self.behaviour = Behaviour::default();
        }
    }

    /// Keeps a copy polling after `interleaving`. Returns how many more iterations it runs, or `None` if it
    /// does not give up. After the last search, giving up is an error, because no search can follow the loop
    /// to its end.
    async fn iterations_until_end(
        &self,
        interleaving: &Interleaving,
        who: CopyId,
        is_last_search: bool,
    ) -> Result<Option<usize>, Error> {
        let mut copy = self.replay(interleaving, who, None).await?;
        let result =
            tokio::time::timeout(self.program.loop_timeout(), copy.keep_polling(self.tries_max())).await;
        let cause = match result {
            Ok(Ok(Some(_))) if is_last_search => RunError::LongLoop,
            Ok(Ok(iterations)) => return Ok(iterations),
            Ok(Err(cause)) => cause,
            Err(_elapsed) => RunError::LoopTimeout,
        };
        Err(run_error(&mut copy, interleaving, cause))
    }
}
