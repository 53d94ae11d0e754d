//! The *stage*: the part of the box office that exists only for talks and workshops.
//!
//! The presenter shows the shop on a web page, and the audience joins with phones. The stage keeps
//! what they see. An ordinary purchase calls it in four places:
//!
//! 1. [`Stage::admit`] keeps buyers out of a *scene*: two purchases that the presenter runs step by step.
//! 2. [`room_strategies`] chooses the strategies for a *room*: an event that is sold to the phones.
//! 3. [`Stage::show_sale`] shows the completed purchase on the page.
//! 4. [`Stage::watch`] keeps its request and response as evidence, if its event is an experiment's.
//!
//! The rest of the box office uses only what this file exports. `domain/mod.rs` lists all parts.

mod domain;
mod feed;
mod http;
mod start;
mod state;
mod workers;

use std::collections::BTreeMap;
use std::time::Instant;

use axum::http::HeaderMap;
use buyers::PurchaseResponse;
use service_core::problem::Problem;
use service_kit::tasks::Tasks;
use ticketing_types::checkout::BuyTickets;
use ticketing_types::{Cart, IdempotencyKey};
use tokio::sync::MutexGuard;

pub(crate) use self::domain::experiment::is_watched;
pub(crate) use self::domain::pages::{ForPage, Owner};
pub(crate) use self::domain::room::strategies as room_strategies;
use self::domain::sales::Sale;
pub(crate) use self::http::routes;
pub(crate) use self::state::Stage;

impl Stage {
    /// Rejects a cart with a running scene's event. Its buyer would take the seat that the scene needs.
    pub(crate) fn admit(&self, cart: &Cart) -> Result<(), Problem> {
        self.scenes.admit(cart)
    }

    /// Shows a completed purchase on all pages, unless they already have it.
    pub(crate) fn show_sale(&self, purchase: Sale, key: Option<IdempotencyKey>) {
        self.sales.add(purchase, key);
    }

    /// Keeps a request for an event that [`is_watched`].
    pub(crate) fn watch(
        &self,
        order: BuyTickets,
        key: &IdempotencyKey,
        headers: &HeaderMap,
        sent_at: Instant,
        response: PurchaseResponse,
    ) {
        self.experiments.watch(order, key, headers, sent_at, response);
    }

    /// Owns the work that must outlast its client.
    pub(crate) fn tasks(&self) -> &Tasks {
        &self.rounds.tasks
    }

    /// Locks the map from each fault point (a fault injection hook) to the browser tab that armed it.
    ///
    /// When a tab is closed, the stage disarms its faults, so that the shop does not stay broken.
    /// Hold the guard while changing a fault, so that the fault and its owner change together.
    pub(crate) async fn fault_owners(&self) -> MutexGuard<'_, BTreeMap<String, Owner>> {
        self.page_faults.lock().await
    }
}
