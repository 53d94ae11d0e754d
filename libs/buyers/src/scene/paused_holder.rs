//! [`PausedHolder`]: the scene that shows why writes need fencing.
//!
//! ```text
//! Ana    gets the lock, reads "1 seat is free", is paused . . . . . . . . . . . . . continues, and writes
//! Ben           waits for the lock until her session expires, reads, buys the seat
//! ```
//!
//! Each step waits for the previous one, not for a fixed time, so the order is the same on a slow machine.

use std::time::Duration;

use futures::future::try_join_all;
use ticketing_types::stepping::Step;

use super::column::{KeepAlive, READ, STEP_COUNT};
use super::{Column, Pair};
use crate::{Evidence, Plan, Shop, ShopError};

/// The column of the buyer who is paused.
pub const ANA: usize = 0;
pub const BEN: usize = 1;

/// Most steps end at once, but a lock takes seconds to expire.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(300);

pub struct PausedHolder {
    pair: Pair<Shop>,
    pub columns: [Column; 2],
    /// Whether Ben got the lock while Ana was paused after her read.
    pub was_overtaken: bool,
}

impl PausedHolder {
    /// Plays the scene for each plan, whose event must have one seat. With each plan comes the buyer who
    /// writes first. The scenes run concurrently, so that their waits for a session to expire overlap.
    pub async fn play(shop: &Shop, plans: &[(Plan, usize)]) -> Result<Vec<Self>, ShopError> {
        // Ana reads in all scenes first, because a pause ends the session of her instance.
        let mut scenes = try_join_all(plans.iter().map(|(plan, _)| Self::start(shop, plan.clone()))).await?;
        let rests =
            scenes.iter_mut().zip(plans).map(|(scene, (_, first_writer))| scene.finish(*first_writer));
        try_join_all(rests).await?;
        Ok(scenes)
    }

    /// Returns the evidence, without an audit.
    pub fn evidence(&self) -> Evidence {
        self.pair.evidence(&self.columns, false)
    }

    async fn start(shop: &Shop, plan: Plan) -> Result<Self, ShopError> {
        let mut scene =
            Self { pair: Pair::new(shop, plan).await?, columns: Default::default(), was_overtaken: false };
        scene.run(ANA, READ + 1).await?;
        Ok(scene)
    }

    async fn finish(&mut self, first_writer: usize) -> Result<(), ShopError> {
        self.columns[ANA].pause();
        self.run(BEN, READ + 1).await?;
        let has_read =
            |it: &Column| !it.has_ended() && matches!(it.steps.last(), Some(Step::ReadStock { .. }));
        self.was_overtaken = self.columns.iter().all(has_read);

        self.run(first_writer, STEP_COUNT).await?;
        self.run(1 - first_writer, STEP_COUNT).await?;
        if self.was_overtaken {
            self.columns[ANA].keep_alive = KeepAlive::Expired;
        }
        Ok(())
    }

    /// Runs a purchase until it has finished this many steps, or has ended. Its timeout limits the wait.
    async fn run(&mut self, buyer: usize, steps: usize) -> Result<(), ShopError> {
        let mut interval = POLL_INTERVAL_MIN;
        loop {
            self.pair.advance(&mut self.columns).await?;
            let column = &mut self.columns[buyer];
            if column.is_running() {
                tokio::time::sleep(interval).await;
                interval = POLL_INTERVAL_MAX.min(2 * interval);
            } else if column.has_ended() || column.started == steps {
                return Ok(());
            } else {
                column.start(column.started + 1);
                interval = POLL_INTERVAL_MIN;
            }
        }
    }
}
