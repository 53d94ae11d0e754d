//! Polls the stock of the events that open pages (browser tabs) watch.
//!
//! Inventory counts an event's tickets for each read, so all streams of an event share one poller. Nothing is
//! cached: a stream gets only the responses that arrive while it is open.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::to_bytes;
use futures::{Stream, stream};
use parking_lot::Mutex;
use service_kit::outgoing::Outgoing;
use ticketing_types::EventId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::state::AppState;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The size limit for inventory's response.
const RESPONSE_LEN_MAX: usize = 64 * 1024;

/// The poller of each watched event. The streams own it, so it stops with the last of them.
#[derive(Default)]
pub(crate) struct StockPollers(Mutex<HashMap<EventId, Weak<Poller>>>);

struct Poller {
    /// Gets every successful response, even an unchanged one, because a new stream waits for the next.
    responses: watch::Sender<String>,
    _task: AbortOnDropHandle<()>,
}

impl StockPollers {
    /// Yields the event's stock as JSON: after the next read, and then whenever it changes.
    pub(crate) fn watch(&self, state: &AppState, event_id: EventId) -> impl Stream<Item = String> + use<> {
        let (poller, responses) = self.subscribe(state, event_id);
        stream::unfold((poller, responses, String::new()), |(poller, mut responses, last_sent)| async move {
            loop {
                responses.changed().await.ok()?;
                let stock = responses.borrow_and_update().clone();
                if stock != last_sent {
                    return Some((stock.clone(), (poller, responses, stock)));
                }
            }
        })
    }

    /// Subscribes to the event's poller, and starts it if this is its first stream.
    fn subscribe(&self, state: &AppState, event_id: EventId) -> (Arc<Poller>, watch::Receiver<String>) {
        let mut pollers = self.0.lock();
        if let Some(poller) = pollers.get(&event_id).and_then(Weak::upgrade) {
            let responses = poller.responses.subscribe();
            return (poller, responses);
        }

        let (sender, responses) = watch::channel(String::new());
        let task = tokio::spawn(poll(state.clone(), event_id.clone(), sender.clone()));
        let poller = Arc::new(Poller { responses: sender, _task: AbortOnDropHandle::new(task) });
        pollers.retain(|_, poller| poller.strong_count() > 0);
        pollers.insert(event_id, Arc::downgrade(&poller));
        (poller, responses)
    }
}

/// Pauses after each read, so that slow reads do not keep inventory busy.
async fn poll(state: AppState, event_id: EventId, responses: watch::Sender<String>) {
    let request = Outgoing::get(format!("/v1/events/{event_id}"));
    loop {
        if let Ok(Some(stock)) = timeout(READ_TIMEOUT, fetch_stock(&state, &request)).await {
            responses.send_replace(stock);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns inventory's JSON response, or `None` after any error.
async fn fetch_stock(state: &AppState, request: &Outgoing) -> Option<String> {
    let response = state.inventory().send_idempotent(request).await.ok()?;
    if !response.status().is_success() {
        return None;
    }
    let body = to_bytes(response.into_body(), RESPONSE_LEN_MAX).await.ok()?;
    String::from_utf8(body.into()).ok()
}
