//! Starts the background tasks of the stage.

use std::time::Duration;

use service_kit::Running;

use super::feed;
use super::state::Stage;
use super::workers::page_faults;

/// How long the shutdown waits for a round of simulated buyers to end.
const ROUND_ENDS_WITHIN: Duration = Duration::from_millis(500);

impl Stage {
    /// Starts the tasks, and adds them to the front door, whose shutdown then waits for them.
    pub(crate) fn start_workers(self, front_door: Running) -> Running {
        let feed = tokio::spawn(feed::run(self.clone()));
        let scenes = tokio::spawn(self.clone().run_scenes());
        let faults = tokio::spawn(self.clone().end_faults_of_closed_pages());
        let last_round = async move { self.rounds.tasks.drain(ROUND_ENDS_WITHIN).await };
        front_door.also(feed).also(scenes).also(faults).finally(last_round)
    }

    async fn run_scenes(self) {
        self.scenes.run(&self.app, &self.pages).await;
    }

    async fn end_faults_of_closed_pages(self) {
        page_faults::run(&self.page_faults, &self.app, &self.pages).await;
    }
}
