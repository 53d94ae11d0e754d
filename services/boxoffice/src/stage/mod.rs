//! The stage: what only the presenter's show needs. It has scenes and their votes, rounds, the room and the poll for the phones,
//! the lab on the page, and the stream that sends all this to the pages.
//!
//! The stage uses the services and the audit of the front door. The public API uses only what this file exports: a purchase
//! may belong to a scene or to a room, and a fault may belong to a page. The audit does not use the stage.

mod domain;
mod feed;
mod http;
mod state;
mod workers;

use std::collections::BTreeMap;
use std::time::Duration;

use service_kit::{Problem, Running};
use ticketing_types::checkout::PurchaseView;
use ticketing_types::{Cart, IdempotencyKey};
use tokio::sync::MutexGuard;

pub(crate) use self::domain::pages::{ForPage, Owner};
pub(crate) use self::domain::room::strategies as room_strategies;
pub(crate) use self::http::routes;
pub(crate) use self::state::Stage;
use self::workers::page_faults;

/// How long the shutdown waits for a round to end.
const ROUND_ENDS_WITHIN: Duration = Duration::from_millis(500);

impl Stage {
    /// Starts the background tasks of the stage, and adds them to the running front door.
    pub(crate) fn start_workers(self, door: Running) -> Running {
        let (of_scenes, of_faults) = (self.clone(), self.clone());
        let scenes = async move { of_scenes.scenes.run(&of_scenes.app, &of_scenes.pages).await };
        let faults =
            async move { page_faults::run(&of_faults.page_faults, &of_faults.app, &of_faults.pages).await };
        door.also(tokio::spawn(feed::run(self.clone())))
            .also(tokio::spawn(scenes))
            .also(tokio::spawn(faults))
            .finally(async move { self.rounds.tasks.drain(ROUND_ENDS_WITHIN).await })
    }

    /// Refuses a cart with the event that a scene sells step by step.
    pub(crate) fn admit(&self, cart: &Cart) -> Result<(), Problem> {
        self.scenes.admit(cart)
    }

    /// Shows a completed purchase on all pages.
    pub(crate) fn show_sale(&self, purchase: &PurchaseView, key: Option<&IdempotencyKey>) {
        self.sales.add(purchase, key);
    }

    /// Returns the pages that have armed fault points, by point. The stage disarms a point when its page is closed.
    ///
    /// Keep the guard while a point changes, so that a rule and its owner change together.
    pub(crate) async fn fault_owners(&self) -> MutexGuard<'_, BTreeMap<String, Owner>> {
        self.page_faults.lock().await
    }
}
