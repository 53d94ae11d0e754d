//! The shared state of the stage, the box office's support for talks and workshops. A *page* is a browser tab
//! that follows this state through an event stream.

use std::ops::Deref;
use std::sync::Arc;

use axum::response::sse::Event;
use buyers::Shop;
use parking_lot::{Mutex, MutexGuard};
use service_kit::connection_slots::Slots;
use timestamp::Timestamp;
use tokio::sync::{broadcast, watch};

use super::domain::audience::Audience;
use super::domain::lab::LabView;
use super::domain::pages::Pages;
use super::domain::sales::Sales;
use super::workers::experiments::Experiments;
use super::workers::page_faults::PageFaults;
use super::workers::room::Room;
use super::workers::rounds::Rounds;
use super::workers::scenes::Scenes;
use super::workers::stock::StockPollers;
use crate::state::AppState;

/// The limit on concurrent streams. Each page has one.
const STREAMS_MAX: usize = 256;
/// How many message batches a stream may lag behind before it is closed: at least four seconds' worth.
const FEED_LAG_MAX: usize = 16;

/// The state of the stage. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Stage(Arc<Inner>);

pub(crate) struct Inner {
    /// The services behind the box office, and their health.
    pub(super) app: AppState,
    /// The verdicts on the recent experiments. Clearing the stage keeps them, like their sales.
    pub(super) experiments: Experiments,
    /// The recent load tests.
    pub(super) rounds: Rounds,
    /// The workshop experiment that the page shows. A new round ends it.
    pub(super) lab: watch::Sender<Option<LabView>>,
    /// The latest completed purchases.
    pub(super) sales: Sales,
    /// The cached view of the event that the audience buys.
    pub(super) room: Room,
    /// The two purchases that the presenter runs step by step.
    pub(super) scenes: Scenes,
    /// The audience's phones, and their poll.
    audience: Mutex<Audience>,
    /// When the presenter last cleared the stage.
    pub(super) cleared_at: watch::Sender<Option<Timestamp>>,
    pub(super) pages: Pages,
    /// Which page has injected which fault.
    pub(super) page_faults: PageFaults,
    /// The messages for all open pages.
    pub(super) feed: broadcast::Sender<Vec<Event>>,
    /// Reads the stock of the events that the pages watch.
    pub(super) stock: StockPollers,
    /// One slot for each open page.
    pub(super) streams: Slots,
}

impl Deref for Stage {
    type Target = Inner;
    fn deref(&self) -> &Inner {
        &self.0
    }
}

impl Stage {
    /// Creates an empty stage. The buyers of its rounds buy from `shop`, which is this box office.
    pub(crate) fn new(app: AppState, shop: Shop) -> Self {
        let (sales, experiments) = (Sales::default(), Experiments::new(&shop));
        Self(Arc::new(Inner {
            rounds: Rounds::new(shop, app.clone(), sales.clone(), experiments.clone()),
            room: Room::new(app.clone(), sales.clone()),
            sales,
            app,
            lab: watch::Sender::default(),
            scenes: Scenes::new(experiments.clone()),
            experiments,
            audience: Mutex::default(),
            cleared_at: watch::Sender::default(),
            pages: Pages::default(),
            page_faults: PageFaults::default(),
            feed: broadcast::Sender::new(FEED_LAG_MAX),
            stock: StockPollers::default(),
            streams: Slots::new(STREAMS_MAX),
        }))
    }

    /// Whether a lab, a round or a scene is on the stage, or was cleared from it.
    pub(super) fn has_presented(&self) -> bool {
        self.cleared_at.borrow().is_some()
            || self.lab.borrow().is_some()
            || self.rounds.newest().is_some()
            || self.scenes.has_scene()
    }

    pub(super) fn audience(&self) -> MutexGuard<'_, Audience> {
        self.audience.lock()
    }
}
