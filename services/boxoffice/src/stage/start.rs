//! Starts the background tasks of the stage, the box office's support for talks and workshops.

use std::time::Duration;

use service_kit::server::Running;
use service_kit::tasks::repeat;

use super::feed;
use super::state::Stage;
use super::workers::page_faults;

/// How long the shutdown waits for a round of simulated buyers to end.
const ROUND_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
const ROOM_INTERVAL: Duration = Duration::from_secs(1);

impl Stage {
    /// Starts the tasks, and adds them to the box office, whose shutdown then waits for them.
    pub(crate) fn start_workers(self, box_office: Running) -> Running {
        let feed = tokio::spawn(feed::run(self.clone()));
        let scenes = tokio::spawn(self.clone().run_scenes());
        let room = tokio::spawn(self.clone().follow_room());
        let faults = tokio::spawn(self.clone().disarm_abandoned_faults());
        let drain_rounds = async move { self.rounds.tasks.drain(ROUND_DRAIN_TIMEOUT).await };
        box_office.also(feed).also(scenes).also(room).also(faults).finally(drain_rounds)
    }

    /// Drives the purchases that the presenter runs step by step.
    async fn run_scenes(self) {
        self.scenes.run(&self.app, &self.pages).await;
    }

    /// Reads the room while a page is open, so that the page gets its missing sales even if no phone asks.
    async fn follow_room(self) {
        let read = async || {
            if self.feed.receiver_count() > 0 {
                // The next interval retries after a failure.
                _ = self.room.view(&self.cleared_at).await;
            }
            Ok::<_, !>(())
        };
        repeat(ROOM_INTERVAL, self.app.shutdown.clone(), read).await;
    }

    /// Removes the faults that were injected from a browser tab which has since been closed.
    async fn disarm_abandoned_faults(self) {
        page_faults::run(&self.page_faults, &self.app, &self.pages).await;
    }
}
