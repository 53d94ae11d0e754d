//! Finds out whether a loop that waits for the other copy gives up later.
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
const SPARE_TURNS: usize = 5;

impl Judge<'_> {
    /// Searches all worlds, and follows each loop that gives up to its end.
    pub(super) async fn search_to_the_end(&mut self) -> Result<Verdict, Error> {
        let mut searches = 0;
        loop {
            self.waits.clear();
            let verdict = self.search_all_worlds().await?;
            searches += 1;
            // Two loops that wait for each other are no deadlock if one of them gives up.
            if matches!(verdict.failure, Some(Failure { wrong, .. }) if wrong != Violation::Deadlock) {
                return Ok(verdict);
            }
            let is_last = searches == SEARCHES_MAX;
            let ends = self.waits.iter().map(|(order, who)| self.turns_until_end(order, *who, is_last));
            let ends: Result<Vec<_>, _> = future::join_all(ends).await.into_iter().collect();
            let Some(turns) = ends?.into_iter().flatten().max() else { return Ok(verdict) };
            self.skipped_turns += turns + SPARE_TURNS;
            self.behaviour = Behaviour::default();
        }
    }

    /// Keeps a copy polling after `order`. Returns how many more iterations it runs, or `None` if it does not
    /// give up.
    async fn turns_until_end(
        &self,
        order: &Interleaving,
        who: CopyId,
        is_last: bool,
    ) -> Result<Option<usize>, Error> {
        let mut copy = self.replay(order, who, None).await?;
        let waited =
            tokio::time::timeout(self.program.loop_timeout(), copy.keep_waiting(self.tries_max())).await;
        let problem = match waited {
            Ok(Ok(Some(_))) if is_last => RunError::LongLoop,
            Ok(Ok(turns)) => return Ok(turns),
            Ok(Err(problem)) => problem,
            Err(_elapsed) => RunError::Slow,
        };
        Err(run_error(&mut copy, order, order.steps.len(), problem))
    }
}
