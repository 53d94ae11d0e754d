//! The example events, which let a newcomer buy a ticket with one request.
//!
//! An example event has one seat. The front door creates it when the first purchase names it, so the lists and audits of a
//! shop do not contain it before that. There are two: one with a fixed id, for the manual and for errors, and one that is new at
//! each start, so that the request in the start message always finds its seat free.

use std::sync::LazyLock;

use axum::http::{HeaderValue, Method, StatusCode, header};
use serde_json::{Value, json};
use service_kit::{Outgoing, Problem, extract};
use ticketing_types::Cart;

use crate::upstream::Upstream;

/// The id of the example event that every shop knows.
pub(crate) const FIXED_EVENT: &str = "example-last-ticket";

static EVENT_OF_THIS_START: LazyLock<String> =
    LazyLock::new(|| format!("example-{:08x}", rand::random::<u32>()));

/// Returns a shell command that buys the last ticket of an event as `ana`. `url` is a front door of this process.
pub fn first_purchase(url: &str) -> String {
    let event = EVENT_OF_THIS_START.as_str();
    format!(
        "curl {url}/v1/purchases -H 'Content-Type: application/json' -H 'Idempotency-Key: {event}' -d '{}'",
        purchase(event)
    )
}

/// Returns the body of a purchase of one ticket.
pub(crate) fn purchase(event: &str) -> Value {
    json!({"buyer": "ana", "card": "card_ok", "items": [{"event_id": event, "quantity": 1}]})
}

/// Creates the example events that this cart names, unless they exist.
pub(crate) async fn create_events(inventory: &Upstream, cart: &Cart) -> Result<(), Problem> {
    for id in [FIXED_EVENT, &EVENT_OF_THIS_START] {
        if !cart.lines().iter().any(|line| line.event_id.as_str() == id) {
            continue;
        }
        let price = json!({"amount_minor": 4900, "currency": "EUR"});
        let mut request = Outgoing::new(Method::POST, "/v1/events");
        request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.body =
            json!({"id": id, "name": "The last ticket", "capacity": 1, "price": price}).to_string().into();
        let (answer, body) = inventory.send(&request, true).await?.into_parts();
        // With a conflict, a user has created an event with this id. After any other error, the purchase must not continue:
        // checkout would store "this event does not exist" as the answer to its key.
        if !answer.status.is_success() && answer.status != StatusCode::CONFLICT {
            return Err(Problem::decode(answer.status, &answer.headers, &extract::read_body(body).await?));
        }
    }
    Ok(())
}
