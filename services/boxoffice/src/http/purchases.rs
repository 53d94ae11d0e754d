//! The public purchase routes: documents them for OpenAPI, and proxies their requests to checkout.
//!
//! A sale (a 201 response) is also reported to the stage, which holds the state of the presenter's page.

use std::time::Instant;

use axum::Router;
use axum::body::{Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::response::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::MethodRouter;
use buyers::PurchaseResponse;
use service_core::problem::Problem;
use service_kit::extract;
use service_kit::outgoing::Outgoing;
use ticketing_types::checkout::{BuyTickets, PurchaseView};
use ticketing_types::header::{BREAKPOINTS, CHARGE_STRATEGY, IDEMPOTENCY_KEY, LOCK_STRATEGY};
use ticketing_types::purchase_api::{PurchaseHeaders, PurchaseResponses};
use ticketing_types::{Cart, IdempotencyKey, PurchaseId};

use super::ignored::{Ignored, Parsed};
use crate::load_shedding::PurchaseHashes;
use crate::stage::{Stage, is_watched, room_strategies};
use crate::state::AppState;
use crate::{example, upstream};

/// The size limit for a purchase response.
const RESPONSE_LEN_MAX: usize = 1024 * 1024;

/// Buy tickets.
///
/// Buys the whole cart or nothing. Requests with the same buyer and `Idempotency-Key` are the same purchase,
/// so use a new key to buy again. Only the presenter may inject a fault, or choose a setting that can
/// oversell or charge twice.
///
/// The example events are created on their first purchase. `example-gala` has 100 seats.
/// `example-last-ticket` has one, as does the numbered event in the startup message.
#[utoipa::path(
    post, path = "/v1/purchases", tag = "purchases", operation_id = "buy_tickets",
    security((), ("presenter" = [])),
    request_body(content = BuyTickets, example = json!({
        "buyer": "alice", "items": [{"event_id": "example-gala", "quantity": 1}], "card": "card_ok"
    })),
    params(PurchaseHeaders), responses(PurchaseResponses)
)]
pub(super) async fn buy(
    State(state): State<AppState>,
    State(stage): State<Stage>,
    request: Request,
) -> Result<Response, Problem> {
    // Each instance protects its own sales, but only the box office sees all instances of checkout.
    if let Some(mismatch) = state.database_mismatch.borrow().clone() {
        return Err(mismatch.into());
    }
    let _in_flight = state.shedder.start_purchase()?;
    let mut request = upstream::to_outgoing(request).await?;
    request.response_len_max = RESPONSE_LEN_MAX;
    let key = idempotency_key(&request.headers);
    let prepared = prepare(&state, &stage, &mut request, key.as_ref()).await?;
    if prepared.watched.is_none() {
        return forward(state.clone(), stage, request, key, prepared).await;
    }
    // The judge needs this response even if the buyer disconnects.
    stage.tasks().finish(forward(state.clone(), stage.clone(), request, key, prepared)).await
}

async fn forward(
    state: AppState,
    stage: Stage,
    request: Outgoing,
    key: Option<IdempotencyKey>,
    Prepared { purchase_hashes, ignored, watched }: Prepared,
) -> Result<Response, Problem> {
    // Forward the request to checkout. If its event is sold out, it may first have to wait for a permit. It
    // is repeatable only if it has an idempotency key, by which checkout deduplicates it.
    let is_repeatable = request.headers.contains_key(IDEMPOTENCY_KEY);
    let admission = match purchase_hashes {
        Some(hashes) => state.shedder.admit(hashes).await,
        None => Ok(None),
    };
    let sent_at = Instant::now();
    let response = match admission {
        Ok(_permit) => state.checkout().send(&request, is_repeatable).await?,
        Err(overloaded) => overloaded.into_response(),
    };
    let (head, body) = buffer_response(ignored.attach_to(response)).await?;

    if let (Some(order), Some(key)) = (watched, &key) {
        stage.watch(
            order,
            key,
            &request.headers,
            sent_at,
            PurchaseResponse::from_parts(head.status, &head.headers, &body),
        );
    }

    // Show the sale on the pages. A replay counts too, because the first response may have been lost.
    if head.status == StatusCode::CREATED
        && let Ok(purchase) = serde_json::from_slice(&body)
    {
        stage.show_sale(purchase, key);
    }

    // Record whether the event's queue is full or the event is sold out, for load shedding.
    if let Some(hashes) = purchase_hashes {
        state.shedder.record_response(hashes, &head, &body);
    }
    Ok(Response::from_parts(head, body.into()))
}

#[derive(Default)]
struct Prepared {
    /// Identifies the purchase to the load shedder. `None` without a valid JSON body and idempotency key.
    purchase_hashes: Option<PurchaseHashes>,
    /// The body's unknown fields, for the response header `Ignored-Input`.
    ignored: Ignored,
    /// The order, if the stage must keep it as evidence. A purchase with breakpoints has its own.
    watched: Option<BuyTickets>,
}

/// Handles the special events in a cart: rejects one that the presenter is selling step by step, creates
/// example events, and adds a room's strategy headers.
async fn prepare(
    state: &AppState,
    stage: &Stage,
    request: &mut Outgoing,
    key: Option<&IdempotencyKey>,
) -> Result<Prepared, Problem> {
    let Ok(Parsed { body: order, ignored }) = extract::parse::<Parsed<BuyTickets>>(&request.body) else {
        // An invalid body is forwarded unchanged, so that checkout explains the error.
        return Ok(Prepared::default());
    };
    stage.admit(&order.items)?;

    let mut purchase_hashes = None;
    if extract::is_json(&request.headers)
        && let Some(key) = key
    {
        purchase_hashes = Some(state.shedder.identify(&order, key, &request.headers));
        example::create_events(state.inventory(), &order.items).await?;
    }
    add_room_strategies(&mut request.headers, &order.items);
    let is_evidence =
        is_watched(&order.items.lines()[0].event_id) && !request.headers.contains_key(BREAKPOINTS);
    Ok(Prepared { purchase_hashes, ignored, watched: is_evidence.then_some(order) })
}

/// Handles the other methods of `/v1/purchases`, without requiring a token. A newcomer expects `GET` to list
/// the purchases.
pub(super) fn other_methods() -> Router {
    Router::new().route("/v1/purchases", MethodRouter::new().fallback(method_not_allowed))
}

async fn method_not_allowed(request: Request) -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed").detail(format!(
        "{} is not allowed at /v1/purchases. There is no public list, because anyone who knows a purchase's \
         id can read and cancel it. To read your own purchase, GET the `Location` of its response, or send \
         the same POST again with the same Idempotency-Key",
        request.method()
    ))
}

/// Get a purchase.
#[utoipa::path(
    get, path = "/v1/purchases/{id}", tag = "purchases", operation_id = "show_purchase",
    params((
        "id" = PurchaseId,
        Path,
        example = "id-of-your-purchase",
        description = "The id returned by `POST /v1/purchases`"
    )),
    responses(
        (status = 200, body = PurchaseView, description = "The purchase"),
        (status = 404, description = "`purchase-not-found`"),
    )
)]
pub(super) async fn show(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    state.checkout().forward(request).await
}

/// Cancel a purchase.
///
/// If no tickets were issued yet, the purchase is rolled back. Otherwise it is refunded in full, and its
/// tickets become invalid. Their seats go back on sale only if the event has `resell_cancelled`.
#[utoipa::path(
    post, path = "/v1/purchases/{id}/cancel", tag = "purchases", operation_id = "cancel_purchase",
    params((
        "id" = PurchaseId,
        Path,
        example = "id-of-your-purchase",
        description = "The id returned by `POST /v1/purchases`"
    ), (
        "Fault" = Option<String>,
        Header,
        nullable = false,
        example = "",
        description = "A fault to inject into this request, as `<point>=<effect>`; empty for none"
    )),
    responses(
        (
            status = 200,
            body = PurchaseView,
            description = "The purchase is `cancelled`, or `rejected` if it never got tickets",
            example = json!(ticketing_types::examples::cancelled_purchase())
        ),
        (
            status = 202,
            body = PurchaseView,
            description = "Cancellation is in progress; poll `Location`",
            example = json!(ticketing_types::examples::pending_purchase())
        ),
        (status = 404, description = "`purchase-not-found`"),
    )
)]
pub(super) async fn cancel(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    let request = upstream::to_outgoing(request).await?;
    state.checkout().send_idempotent(&request).await
}

/// Returns the request's idempotency key, unless it is missing or invalid.
pub(super) fn idempotency_key(headers: &HeaderMap) -> Option<IdempotencyKey> {
    let text = headers.get(IDEMPOTENCY_KEY)?.to_str().ok()?;
    IdempotencyKey::parse(text).ok()
}

/// Adds the strategy headers for a room, unless the buyer has chosen a lock strategy. A room is an event for
/// the audience's phones, whose id names its strategies.
fn add_room_strategies(headers: &mut HeaderMap, cart: &Cart) {
    if !headers.contains_key(LOCK_STRATEGY)
        && let Some((lock_strategy, charge_strategy)) = room_strategies(cart)
    {
        headers.insert(LOCK_STRATEGY, HeaderValue::from_static(lock_strategy.name()));
        headers.entry(CHARGE_STRATEGY).or_insert(HeaderValue::from_static(charge_strategy.name()));
    }
}

/// Reads a response's whole body, so that it can be both inspected and passed on.
async fn buffer_response(response: Response) -> Result<(Parts, Bytes), Problem> {
    let (head, body) = response.into_parts();
    let body = to_bytes(body, RESPONSE_LEN_MAX).await.map_err(|error| {
        Problem::outcome_unknown()
            .detail(format!("checkout's response was lost ({error}); retry with the same key"))
    })?;
    Ok((head, body))
}
