//! Writes the messages that all pages get, four times per second. Each message is written once, however many pages are open.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use axum::response::sse::Event;
use chrono::Utc;
use serde::Serialize;
use service_kit::repeat;
use tokio::sync::Mutex;

use crate::state::AppState;

/// How often the worker looks for changes.
pub(crate) const EVERY: Duration = Duration::from_millis(250);

/// What was sent last.
#[derive(Default)]
pub(crate) struct Sent {
    messages: HashMap<&'static str, String>,
    next_sale: u64,
}

/// Sends changes to all streams until the front door stops.
pub(crate) async fn run(state: AppState) {
    let sent = &Mutex::new(Sent::default());
    let state = &state;
    let round = async || {
        if state.feed.receiver_count() > 0 {
            let events = changes(state, &mut *sent.lock().await);
            if !events.is_empty() {
                // All at once, so that each stream writes to its connection once. It fails if the last page was closed just now.
                let _ = state.feed.send(events);
            }
        }
        Ok::<_, Infallible>(())
    };
    repeat(EVERY, state.shutdown.clone(), round).await;
}

/// Returns what has changed since `sent`. For a new stream, this is everything.
pub(crate) fn changes(state: &AppState, sent: &mut Sent) -> Vec<Event> {
    let now = [
        ("topology", Some(json(&*state.topology.borrow()))),
        ("locks", Some(json(&*state.locks.borrow()))),
        // Changes every second. It tells a page that the two messages above are up to date.
        ("alive", Some(json(&Utc::now().timestamp()))),
        // Before `cleared`, which resets the menus only if there is no scene.
        ("scene", Some(json(&state.scenes.view()))),
        ("cleared", Some(json(&*state.cleared_at.borrow()))),
        // Before the round, whose hall needs the place of the lab.
        ("lab", Some(json(&*state.lab.borrow()))),
        ("round", state.rounds.newest().as_ref().map(json)),
    ];
    let mut events = Vec::new();
    for (name, data) in now {
        if let Some(data) = data.filter(|data| sent.messages.get(name) != Some(data)) {
            events.push(Event::default().event(name).data(&data));
            sent.messages.insert(name, data);
        }
    }
    let (sales, next_sale) = state.sales.since(sent.next_sale);
    sent.next_sale = next_sale;
    events.extend(sales.map(|sales| Event::default().event("sales").data(sales)));
    events
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("plain data with string keys")
}
