//! Reads the room, the event that a talk's audience buys on its phones: its stock, and its sales.
//!
//! All phones and pages share one snapshot, cached for half a second. It comes from the services' records,
//! so it includes purchases that finished in the background or before this box office started. Each refresh
//! adds these to the recent sales, from which the pages get them too.

use std::time::{Duration, Instant};

use service_core::problem::Problem;
use ticketing_types::Strategy;
use ticketing_types::inventory::{EventList, EventView};
use timestamp::Timestamp;
use tokio::sync::{Mutex, watch};

use super::sales;
use crate::stage::domain::room::{self, PREFIX};
use crate::stage::domain::sales::Sales;
use crate::stage::domain::tally::{RoomView, Tally};
use crate::state::AppState;

const CACHE_TTL: Duration = Duration::from_millis(500);
/// The timeout for the call to inventory, and for all calls to checkout together. The next refresh continues
/// an interrupted read.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Missing sales are no longer read once a room has sold more tickets than this.
const TICKETS_MAX: i64 = 2000;

/// The reader of the room.
pub(crate) struct Room {
    app: AppState,
    sales: Sales,
    started_at: Timestamp,
    /// Stays locked during a refresh, so that concurrent requests share the result.
    snapshot: Mutex<Option<Snapshot>>,
}

/// The result of the last refresh. An error is cached, too.
struct Snapshot {
    view: Result<RoomView, Problem>,
    finished_at: Instant,
    /// When the presenter had last cleared the stage. Clearing it again invalidates this snapshot.
    cleared_at: Option<Timestamp>,
}

impl Room {
    pub(crate) fn new(app: AppState, sales: Sales) -> Self {
        Self { app, sales, started_at: Timestamp::now(), snapshot: Mutex::default() }
    }

    /// Returns the cached view of the room, after refreshing it if it is stale.
    pub(crate) async fn view(
        &self,
        cleared_at: &watch::Sender<Option<Timestamp>>,
    ) -> Result<RoomView, Problem> {
        let mut snapshot = self.snapshot.lock().await;
        let cleared_at = *cleared_at.borrow();
        if let Some(snapshot) = &*snapshot
            && snapshot.finished_at.elapsed() < CACHE_TTL
            && snapshot.cleared_at == cleared_at
        {
            return snapshot.view.clone();
        }

        let view = self.read(cleared_at).await;
        *snapshot = Some(Snapshot { view: view.clone(), finished_at: Instant::now(), cleared_at });
        view
    }

    /// Reads the current room and its missing sales, and compares their seats.
    async fn read(&self, cleared_at: Option<Timestamp>) -> Result<RoomView, Problem> {
        let read_at = Timestamp::now();
        let event = self.fetch_current(cleared_at).await?;

        if let Some(event) = &event
            && let tickets = event.sold + event.returned
            && tickets <= TICKETS_MAX
        {
            sales::add_missing(&self.app, &self.sales, &event.id, tickets, READ_TIMEOUT).await;
        }

        let tally = event.as_ref().map_or_default(|event| Tally::new(event, &self.sales));
        let strategy = event.as_ref().and_then(|event| room::strategy(&event.id));
        Ok(RoomView {
            event,
            cleared_at: cleared_at.unwrap_or(self.started_at),
            read_at,
            is_protected: strategy.is_some_and(Strategy::never_oversells),
            counted: tally.tickets,
            repeated: tally.repeated(),
            public_url: self.app.public_url.current(),
        })
    }

    /// Returns the newest room, unless it was created before the stage was cleared.
    async fn fetch_current(&self, cleared_at: Option<Timestamp>) -> Result<Option<EventView>, Problem> {
        let request = self.app.inventory().peer.get(format!("/v1/events?prefix={PREFIX}&limit=1"));
        let mut events = request.timeout(READ_TIMEOUT).send::<EventList>().await?.body.events;
        let Some(newest) = events.pop() else { return Ok(None) };

        // Inventory stores whole milliseconds, so compare at that precision.
        let created_ms = newest.created_at.unix_millis();
        let is_current = cleared_at.is_none_or(|cleared_at| created_ms >= cleared_at.unix_millis());
        Ok(is_current.then_some(newest))
    }
}
