//! Broadcasts changes to all pages, four times per second. Each message is serialized once, however many
//! pages are open.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use axum::response::sse::Event;
use chrono::Utc;
use serde::Serialize;
use service_kit::repeat;
use tokio::sync::Mutex;

use crate::stage::state::Stage;

/// How often the worker looks for changes.
pub(crate) const EVERY: Duration = Duration::from_millis(250);

/// What was sent last.
#[derive(Default)]
pub(crate) struct Sent {
    messages: HashMap<&'static str, String>,
    next_sale: u64,
}

/// Sends changes to all streams until the front door stops.
pub(crate) async fn run(stage: Stage) {
    let sent = &Mutex::new(Sent::default());
    let stage = &stage;
    let round = async || {
        // This runs even if no stream is open, because phones poll instead.
        stage.audience().expire(&stage.pages, Instant::now());
        if stage.feed.receiver_count() > 0 {
            let events = changes(stage, &mut *sent.lock().await);
            if !events.is_empty() {
                // Send one batch, so that each stream writes to its connection once. This fails only if the
                // last page just closed.
                let _ = stage.feed.send(events);
            }
        }
        Ok::<_, Infallible>(())
    };
    repeat(EVERY, stage.app.shutdown.clone(), round).await;
}

/// Returns what has changed since `sent`. For a new stream, this is everything.
pub(crate) fn changes(stage: &Stage, sent: &mut Sent) -> Vec<Event> {
    let audience = stage.audience().view();
    let now = [
        ("topology", Some(json(&*stage.app.topology.borrow()))),
        ("locks", Some(json(&*stage.app.locks.borrow()))),
        // Changes every second. It tells a page that the two messages above are up to date.
        ("alive", Some(json(&Utc::now().timestamp()))),
        // Before `cleared`, which resets the menus only if there is no scene.
        ("scene", Some(json(&stage.scenes.view()))),
        ("cleared", Some(json(&*stage.cleared_at.borrow()))),
        // Before `round`, because the page draws the round's seats where the lab was.
        ("lab", Some(json(&*stage.lab.borrow()))),
        ("audience", Some(json(&audience))),
        ("round", stage.rounds.newest().as_ref().map(json)),
    ];
    let mut events = Vec::new();
    for (name, data) in now {
        if let Some(data) = data.filter(|data| sent.messages.get(name) != Some(data)) {
            events.push(Event::default().event(name).data(&data));
            sent.messages.insert(name, data);
        }
    }
    let (sales, next_sale) = stage.sales.since(sent.next_sale);
    sent.next_sale = next_sale;
    events.extend(sales.map(|sales| Event::default().event("sales").data(sales)));
    events
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("plain data with string keys")
}
