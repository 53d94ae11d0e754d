//! Reads the room for the phones: its stock, and how often each seat was sold.
//!
//! All phones share one snapshot, cached for half a second, and each purchase is fetched once. The numbers
//! come from the services' records, so they include purchases that finished in the background or before this
//! front door started.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use serde::Deserialize;
use service_kit::Problem;
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::inventory::{EventList, EventView};
use ticketing_types::{EventId, PurchaseId, Strategy};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::stage::domain::room::{self, PREFIX};
use crate::stage::domain::tally::{RoomView, Tally};
use crate::state::AppState;

const FRESH_FOR: Duration = Duration::from_millis(500);
/// The timeout for the call to inventory, and for all calls to checkout together. The next refresh continues
/// an interrupted count.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The seats of a room with more tickets are not counted.
const TICKETS_MAX: i64 = 2000;

/// The cached snapshot. It stays locked during a refresh, so that concurrent requests share the result.
#[derive(Default)]
pub(crate) struct Room(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    /// When the last refresh ended, and its result.
    snapshot: Option<(Instant, Result<RoomView, Problem>)>,
    cleared_at: Option<DateTime<Utc>>,
    /// The room that `tally` belongs to.
    event_id: Option<EventId>,
    tally: Tally,
}

impl Room {
    pub(crate) async fn view(
        &self,
        state: &AppState,
        cleared_at: &watch::Sender<Option<DateTime<Utc>>>,
    ) -> Result<RoomView, Problem> {
        let mut cache = self.0.lock().await;
        let cleared_at = *cleared_at.borrow();
        if let Some((at, view)) = &cache.snapshot
            && at.elapsed() < FRESH_FOR
            && cache.cleared_at == cleared_at
        {
            return view.clone();
        }
        let view = cache.read(state, cleared_at).await;
        cache.snapshot = Some((Instant::now(), view.clone()));
        cache.cleared_at = cleared_at;
        view
    }
}

impl Cache {
    async fn read(
        &mut self,
        state: &AppState,
        cleared_at: Option<DateTime<Utc>>,
    ) -> Result<RoomView, Problem> {
        let read_at = Utc::now();
        let newest = state.inventory().peer.get(format!("/v1/events?prefix={PREFIX}&limit=1"));
        let mut events = newest.timeout(TIMEOUT).send::<EventList>().await?.body.events;
        // Inventory stores whole milliseconds.
        let millis = |at: DateTime<Utc>| at.timestamp_millis();
        let event = events.pop().filter(|event| Some(millis(event.created_at)) >= cleared_at.map(millis));
        let event_id = event.as_ref().map(|event| event.id.clone());
        // Once a seat is back on sale, the stock that a purchase read no longer identifies its seat.
        let has_returns = event.as_ref().is_some_and(|event| event.returned > 0);
        if self.event_id != event_id || has_returns {
            self.event_id = event_id;
            self.tally = Tally::default();
        }
        if let Some(event) = &event
            && !has_returns
            && (self.tally.tickets + 1..=TICKETS_MAX).contains(&event.sold)
        {
            // If this fails, `counted` shows it.
            _ = timeout(TIMEOUT, count(state, event, &mut self.tally)).await;
        }
        let is_protected =
            self.event_id.as_ref().and_then(room::strategy).is_some_and(Strategy::never_oversells);
        let counted = self.tally.tickets;
        let repeated = self.tally.repeated();
        let public_url = state.public_url.current();
        Ok(RoomView { event, cleared_at, read_at, is_protected, counted, repeated, public_url })
    }
}

/// Adds the purchases that got tickets since the last count. Cancelled ones count too, because this runs only
/// while no seat has gone back on sale.
async fn count(state: &AppState, room: &EventView, tally: &mut Tally) -> Result<(), Problem> {
    #[derive(Deserialize)]
    struct Records {
        purchases: Vec<Record>,
    }
    #[derive(Deserialize)]
    struct Record {
        id: PurchaseId,
        status: PurchaseStatus,
    }
    let checkout = &state.checkout().peer;
    let records = checkout.get(format!("/v1/audit-records/{}", room.id)).send::<Records>().await?.body;
    for Record { id, status } in records.purchases {
        if matches!(status, PurchaseStatus::Completed | PurchaseStatus::Cancelled) && !tally.has(&id) {
            tally.add(room, checkout.get(format!("/v1/purchases/{id}")).send().await?.body);
        }
    }
    Ok(())
}
