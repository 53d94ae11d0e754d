//! Finds out whether a loop that waits for the other copy gives up later.
//!
//! The search takes a loop for endless after [`REPEATS_MAX`](crate::model::interleaving::REPEATS_MAX) turns. Here it
//! runs for many more. If it ends, the judge searches again, and skips so many turns that the search reaches
//! that end.

use futures::future;

use super::runs::blame;
use super::{Error, Failure, Judge, Verdict};
use crate::model::Who;
use crate::model::behaviour::Behaviour;
use crate::model::interleaving::Order;
use crate::model::shop::Wrong;
use crate::program::Problem;

/// Each further search is for a loop that is longer than those before.
const SEARCHES_MAX: usize = 4;
/// Turns that are skipped in addition, so that the loop ends well before the search would leave it.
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
            if matches!(verdict.failure, Some(Failure { wrong, .. }) if wrong != Wrong::Deadlock) {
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

    /// Lets a copy wait after this order. Returns its further turns, or `None` if it does not give up.
    async fn turns_until_end(&self, order: &Order, who: Who, is_last: bool) -> Result<Option<usize>, Error> {
        let mut copy = self.replay(order, who, None).await?;
        let waited = tokio::time::timeout(self.program.patience(), copy.keep_waiting(self.tries_max())).await;
        let problem = match waited {
            Ok(Ok(Some(_))) if is_last => Problem::LongLoop,
            Ok(Ok(turns)) => return Ok(turns),
            Ok(Err(problem)) => problem,
            Err(_elapsed) => Problem::Slow,
        };
        Err(blame(&mut copy, order, order.steps.len(), problem))
    }
}
