//! Reads the room, the event that a talk's audience buys on its phones: its stock, and how often each seat
//! was sold.
//!
//! All phones share one snapshot, cached for half a second, and each purchase is fetched once. The numbers
//! come from the services' records, so they include purchases that finished in the background or before this
//! front door started.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use service_kit::Problem;
use ticketing_types::inventory::{EventList, EventView};
use ticketing_types::{EventId, Strategy};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::sales;
use crate::stage::domain::room::{self, PREFIX};
use crate::stage::domain::tally::{RoomView, Tally};
use crate::state::AppState;

const CACHE_TTL: Duration = Duration::from_millis(500);
/// The timeout for the call to inventory, and for all calls to checkout together. The next refresh continues
/// an interrupted count.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Counting stops once a room has sold more tickets than this.
pub(crate) const TICKETS_MAX: i64 = 2000;

/// The cached snapshot. It stays locked during a refresh, so that concurrent requests share the result.
pub(crate) struct Room {
    cache: Mutex<Cache>,
    started_at: DateTime<Utc>,
}

impl Default for Room {
    fn default() -> Self {
        Self { cache: Mutex::default(), started_at: Utc::now() }
    }
}

#[derive(Default)]
struct Cache {
    snapshot: Option<Snapshot>,
    /// The room that `tally` belongs to.
    event_id: Option<EventId>,
    tally: Tally,
}

/// The result of the last refresh. An error is cached, too.
struct Snapshot {
    view: Result<RoomView, Problem>,
    finished_at: Instant,
    /// When the presenter had last cleared the stage. Clearing it again invalidates this snapshot.
    cleared_at: Option<DateTime<Utc>>,
}

impl Room {
    /// Returns the cached view of the room, after refreshing it if it is stale.
    pub(crate) async fn view(
        &self,
        state: &AppState,
        cleared_at: &watch::Sender<Option<DateTime<Utc>>>,
    ) -> Result<RoomView, Problem> {
        let mut cache = self.cache.lock().await;
        let cleared_at = *cleared_at.borrow();
        if let Some(snapshot) = &cache.snapshot
            && snapshot.finished_at.elapsed() < CACHE_TTL
            && snapshot.cleared_at == cleared_at
        {
            return snapshot.view.clone();
        }

        let view = cache.refresh(state, cleared_at, self.started_at).await;
        cache.snapshot = Some(Snapshot { view: view.clone(), finished_at: Instant::now(), cleared_at });
        view
    }
}

impl Cache {
    /// Reads the current room, and brings the tally up to date.
    async fn refresh(
        &mut self,
        state: &AppState,
        cleared_at: Option<DateTime<Utc>>,
        started_at: DateTime<Utc>,
    ) -> Result<RoomView, Problem> {
        let read_at = Utc::now();
        let event = fetch_current_room(state, cleared_at).await?;

        let event_id = event.as_ref().map(|event| event.id.clone());
        // Once a seat is back on sale, the stock that a purchase read no longer identifies its seat.
        let has_returns = event.as_ref().is_some_and(|event| event.returned > 0);
        if self.event_id != event_id || has_returns {
            self.event_id = event_id;
            self.tally = Tally::default();
        }

        if let Some(event) = &event
            && !has_returns
            && event.sold > self.tally.tickets
            && event.sold <= TICKETS_MAX
        {
            // A failure needs no handling: the view's `counted` then stays below the tickets sold.
            _ = timeout(READ_TIMEOUT, count_new_purchases(state, event, &mut self.tally)).await;
        }

        let strategy = self.event_id.as_ref().and_then(room::strategy);
        Ok(RoomView {
            event,
            cleared_at: cleared_at.unwrap_or(started_at),
            read_at,
            is_protected: strategy.is_some_and(Strategy::never_oversells),
            counted: self.tally.tickets,
            repeated: self.tally.repeated(),
            public_url: state.public_url.current(),
        })
    }
}

/// Returns the newest room, unless it was created before the stage was cleared.
async fn fetch_current_room(
    state: &AppState,
    cleared_at: Option<DateTime<Utc>>,
) -> Result<Option<EventView>, Problem> {
    let request = state.inventory().peer.get(format!("/v1/events?prefix={PREFIX}&limit=1"));
    let mut events = request.timeout(READ_TIMEOUT).send::<EventList>().await?.body.events;
    let Some(newest) = events.pop() else { return Ok(None) };

    // Inventory stores whole milliseconds, so compare at that precision.
    let created_ms = newest.created_at.timestamp_millis();
    let is_current = cleared_at.is_none_or(|cleared_at| created_ms >= cleared_at.timestamp_millis());
    Ok(is_current.then_some(newest))
}

/// Adds the purchases that got tickets since the last count. Cancelled ones count too, because this runs only
/// while no seat has gone back on sale.
async fn count_new_purchases(state: &AppState, room: &EventView, tally: &mut Tally) -> Result<(), Problem> {
    for id in sales::list(state, &room.id).await? {
        if !tally.contains(&id) {
            tally.add(room, &sales::fetch(state, &id).await?);
        }
    }
    Ok(())
}
