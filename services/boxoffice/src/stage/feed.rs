//! Broadcasts changes to all open pages (browser tabs) as server-sent events, four times per second. Each
//! message is serialized once, however many pages are open. `http/stream.rs` lists the messages.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use axum::response::sse::Event;
use serde::Serialize;
use service_kit::tasks::repeat;
use timestamp::Timestamp;
use tokio::sync::Mutex;

use crate::stage::state::Stage;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What the pages have already received, so that only changes are sent.
#[derive(Default)]
pub(crate) struct LastSent {
    /// The latest JSON for each event name.
    messages: HashMap<&'static str, String>,
    /// The number of the first sale that has not been sent.
    next_sale: u64,
}

/// Sends changes to all streams until the box office stops.
pub(crate) async fn run(stage: Stage) {
    let sent = &Mutex::new(LastSent::default());
    let stage = &stage;
    let broadcast_changes = async || {
        // Expire phones and polls even if no stream is open, because phones read them without one.
        stage.audience().expire(&stage.pages, Instant::now());
        if let Some(result) = stage.scenes.vote_result() {
            stage.audience().record(result);
        }

        if stage.feed.receiver_count() > 0 {
            let events = changes(stage, &mut *sent.lock().await);
            if !events.is_empty() {
                // Send one batch, so that each stream writes to its connection once. This fails only if the
                // last page just closed.
                let _ = stage.feed.send(events);
            }
        }
        Ok::<_, !>(())
    };
    repeat(POLL_INTERVAL, stage.app.shutdown.clone(), broadcast_changes).await;
}

/// Returns what has changed since `sent`. For a new stream, this is everything.
pub(crate) fn changes(stage: &Stage, sent: &mut LastSent) -> Vec<Event> {
    let audience = stage.audience().view();
    let messages = [
        ("topology", Some(to_json(&*stage.app.topology.borrow()))),
        ("locks", Some(to_json(&*stage.app.locks.borrow()))),
        // Changes every second. It tells a page that the two messages above are up to date.
        ("alive", Some(to_json(&Timestamp::now().unix_seconds()))),
        // Must precede `cleared`, on which the page resets its menus unless it has a scene.
        ("scene", Some(to_json(&stage.scenes.view()))),
        ("cleared", Some(to_json(&*stage.cleared_at.borrow()))),
        // Must precede `round` (a load test), which the page draws in place of the lab.
        ("lab", Some(to_json(&*stage.lab.borrow()))),
        ("audience", Some(to_json(&audience))),
        ("round", stage.rounds.newest().as_ref().map(to_json)),
    ];

    let mut events = Vec::new();
    for (name, data) in messages {
        let Some(data) = data else { continue };
        let has_changed = sent.messages.get(name) != Some(&data);
        if has_changed {
            events.push(Event::default().event(name).data(&data));
            sent.messages.insert(name, data);
        }
    }

    let (new_sales, next_sale) = stage.sales.since(sent.next_sale);
    sent.next_sale = next_sale;
    if let Some(new_sales) = new_sales {
        events.push(Event::default().event("sales").data(new_sales));
    }
    events
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("plain data with string keys")
}
