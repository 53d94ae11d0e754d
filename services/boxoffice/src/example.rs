//! The example events, which let a newcomer buy a ticket with one request.
//!
//! The box office creates an example event when the first purchase names it, so the lists and audits of a
//! shop do not contain it before that. There are three:
//!
//! - the gala of the API document;
//! - a last ticket with a fixed id, for the manual and for errors;
//! - the last ticket of the startup message. It has the next unused number, so its seat is free after each
//!   start.

use std::sync::OnceLock;
use std::time::Duration;

use axum::http::{HeaderValue, Method, StatusCode, header};
use serde_json::{Value, json};
use service_core::problem::Problem;
use service_kit::client::http_client;
use service_kit::outgoing::Outgoing;
use service_kit::{extract, response_body};
use ticketing_types::Cart;
use ticketing_types::inventory::EventList;

use crate::upstream::Upstream;

/// The example event whose id is the same in every shop.
pub(crate) const FIXED_EVENT: &str = "example-last-ticket";
/// The event that the examples of the API document use.
const GALA_EVENT: &str = "example-gala";
/// The id prefix of the numbered example events.
const NUMBERED_PREFIX: &str = "example-last-ticket-";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The id of the event in the startup message. [`first_purchase`] sets it.
static STARTUP_EVENT: OnceLock<String> = OnceLock::new();

/// Returns a shell command that buys the last ticket of an event as `ana`. This process reaches its box
/// office at `own_url`, and the reader of the command at `url`.
pub async fn first_purchase(own_url: &str, url: &str) -> String {
    let event = match next_event_number(own_url).await {
        Ok(number) => STARTUP_EVENT.get_or_init(|| format!("{NUMBERED_PREFIX}{number}")),
        Err(_) => FIXED_EVENT,
    };
    // A response has no trailing newline, so without `-w` the prompt would follow on the same line.
    format!(
        "curl {url}/v1/purchases -w '\\n' -H 'Content-Type: application/json' \
         -H 'Idempotency-Key: {event}' -d '{}'",
        purchase(event)
    )
}

/// Returns the number after the highest one among the newest numbered example events.
async fn next_event_number(base_url: &str) -> anyhow::Result<u64> {
    let url = format!("{base_url}/v1/events?prefix={NUMBERED_PREFIX}");
    let response = http_client().get(url).timeout(LOOKUP_TIMEOUT).send().await?;
    let newest: EventList = response_body::json(response).await?;

    let suffixes = newest.events.iter().filter_map(|event| event.id.as_str().strip_prefix(NUMBERED_PREFIX));
    let numbers = suffixes.filter_map(|suffix| suffix.parse::<u32>().ok());
    Ok(numbers.max().map_or(1, |highest| u64::from(highest) + 1))
}

/// Returns the body of a purchase of one ticket.
pub(crate) fn purchase(event: &str) -> Value {
    json!({"buyer": "ana", "card": "card_ok", "items": [{"event_id": event, "quantity": 1}]})
}

/// Returns the body that creates the event of the API document.
pub(crate) fn gala() -> Value {
    event_body(GALA_EVENT)
}

/// Returns the request body that creates the example event with this id.
fn event_body(id: &str) -> Value {
    let (name, capacity) = if id == GALA_EVENT { ("Opening gala", 100) } else { ("The last ticket", 1) };
    json!({"id": id, "name": name, "capacity": capacity, "price": {"amount_minor": 4900, "currency": "EUR"}})
}

/// Creates the example events that this cart names, unless they exist.
pub(crate) async fn create_events(inventory: &Upstream, cart: &Cart) -> Result<(), Problem> {
    let startup_event = STARTUP_EVENT.get().map(String::as_str);
    for id in [GALA_EVENT, FIXED_EVENT].into_iter().chain(startup_event) {
        let is_in_cart = cart.lines().iter().any(|line| line.event_id.as_str() == id);
        if !is_in_cart {
            continue;
        }

        let mut request = Outgoing::new(Method::POST, "/v1/events");
        request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.body = event_body(id).to_string().into();
        // The event has an id, so a retry cannot create a second one.
        let (head, body) = inventory.send_idempotent(&request).await?.into_parts();

        // A conflict is harmless: a user already created an event with this id. After any other error, the
        // purchase must not continue, or checkout would store "this event does not exist" as its key's
        // response.
        if !head.status.is_success() && head.status != StatusCode::CONFLICT {
            let body = extract::read_body(body).await?;
            return Err(Problem::decode(head.status, &head.headers, &body));
        }
    }
    Ok(())
}
