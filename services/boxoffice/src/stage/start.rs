//! Starts the background tasks of the stage, the front door's support for talks and workshops.

use std::convert::Infallible;
use std::time::Duration;

use service_kit::{Running, repeat};

use super::feed;
use super::state::Stage;
use super::workers::{page_faults, room, sales};

/// How long the shutdown waits for a round of simulated buyers to end.
const ROUND_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
const ROOM_INTERVAL: Duration = Duration::from_secs(1);

impl Stage {
    /// Starts the tasks, and adds them to the front door, whose shutdown then waits for them.
    pub(crate) fn start_workers(self, front_door: Running) -> Running {
        let feed = tokio::spawn(feed::run(self.clone()));
        let scenes = tokio::spawn(self.clone().run_scenes());
        let sales = tokio::spawn(self.clone().complete_room_sales());
        let faults = tokio::spawn(self.clone().disarm_abandoned_faults());
        let drain_rounds = async move { self.rounds.tasks.drain(ROUND_DRAIN_TIMEOUT).await };
        front_door.also(feed).also(scenes).also(sales).also(faults).finally(drain_rounds)
    }

    /// Drives the purchases that the presenter runs step by step.
    async fn run_scenes(self) {
        self.scenes.run(&self.app, &self.pages).await;
    }

    /// Adds the room's missing sales while a page is open, until the front door stops.
    async fn complete_room_sales(self) {
        let complete = async || {
            if self.feed.receiver_count() > 0
                && let Ok(view) = self.room.view(&self.app, &self.cleared_at).await
                && let Some(event) = view.event
                && event.sold <= room::TICKETS_MAX
            {
                sales::add_missing(&self.app, &self.sales, &event.id, event.sold).await;
            }
            Ok::<_, Infallible>(())
        };
        repeat(ROOM_INTERVAL, self.app.shutdown.clone(), complete).await;
    }

    /// Removes the faults that were injected from a browser tab which has since been closed.
    async fn disarm_abandoned_faults(self) {
        page_faults::run(&self.page_faults, &self.app, &self.pages).await;
    }
}
