//! Purchases: describes the public routes of checkout, and passes their requests on. Remembers sales for the page.

use std::time::Duration;

use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use service_kit::{Problem, extract};
use ticketing_types::checkout::{BuyTickets, PurchaseView};
use ticketing_types::header::{CHARGE_STRATEGY, IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED, LOCK_STRATEGY};
use ticketing_types::{ChargeStrategy, IdempotencyKey, PaymentKey, PurchaseId, Strategy};

use super::pass::pass;
use crate::stage::{Stage, room_strategies};
use crate::state::AppState;
use crate::upstream;

/// Longest response to a purchase.
const SALE_LEN_MAX: usize = 1024 * 1024;

/// Buy all tickets of a cart, or none.
///
/// A request with the same buyer and key is the same purchase: change the key to buy again. A fault, and each setting
/// that can oversell or charge twice, is for the presenter only.
#[utoipa::path(
    post, path = "/v1/purchases", tag = "purchases", operation_id = "buy_tickets", security((), ("presenter" = [])),
    request_body(content = BuyTickets, example = json!({
        "buyer": "alice", "items": [{"event_id": "example-gala", "quantity": 1}], "card": "card_ok"
    })),
    params(
        ("Idempotency-Key" = String, Header, example = "example-key-1",
         pattern = r#"^([!#-+\--\[\]-~]{1,255}|"[!#-+\--\[\]-~]{1,255}")$"#,
         description = "1 to 255 visible ASCII characters without commas or backslashes; random for each purchase, the same for its retries"),
        ("Lock-Strategy" = Option<Strategy>, Header, nullable = false, description = "How the seats are protected"),
        ("Charge-Strategy" = Option<ChargeStrategy>, Header, nullable = false, description = "How the money is protected"),
        ("Payment-Key" = Option<PaymentKey>, Header, nullable = false, description = "How billing makes its keys"),
        ("Fault" = Option<String>, Header, nullable = false,
         description = "A fault for this request alone, such as `inventory.critical-section=delay=1s`"),
    ),
    responses(
        (status = 201, body = PurchaseView, description = "Bought; the money is reserved, and captured soon", headers(
            ("Location" = String, description = "The address of the purchase"),
            ("Idempotent-Replayed" = String, description = "`true` if this is the stored answer to an earlier request"),
        )),
        (status = 202, body = PurchaseView, description = "Not known yet. The purchase continues: look at `Location`"),
        (status = 400, description = "`invalid-request`, `idempotency-key-missing`, `idempotency-key-invalid`, `unknown-strategy`"),
        (status = 402, description = "`payment-declined`"),
        (status = 409, description = "`sold-out`, `hold-expired`, `purchase-cancelled`, `purchase-in-progress`"),
        (status = 422, description = "`idempotency-key-reused`, `limit-reached`, `unknown-event`, `mixed-currencies`, `purchase-refused`"),
    )
)]
pub(super) async fn buy(
    State(state): State<AppState>,
    State(stage): State<Stage>,
    request: Request,
) -> Result<Response, Problem> {
    let mut request = upstream::copy(request).await?;
    // Checkout says what is wrong with a body that cannot be read.
    let cart = extract::parse(&request.body).ok().map(|BuyTickets { items, .. }| items);
    if let Some(cart) = &cart {
        stage.admit(cart)?;
    }
    if !request.headers.contains_key(LOCK_STRATEGY)
        && let Some((seats, money)) = cart.as_ref().and_then(room_strategies)
    {
        request.headers.insert(LOCK_STRATEGY, HeaderValue::from_static(seats.name()));
        request.headers.entry(CHARGE_STRATEGY).or_insert(HeaderValue::from_static(money.name()));
    }
    // After a lost response, checkout recognizes the copy by its key.
    let repeatable = request.headers.contains_key(IDEMPOTENCY_KEY);
    let response = state.checkout().send(&request, repeatable).await?;
    if response.status() != StatusCode::CREATED || response.headers().contains_key(IDEMPOTENT_REPLAYED) {
        return Ok(response);
    }
    let (parts, body) = response.into_parts();
    let body = to_bytes(body, SALE_LEN_MAX).await.map_err(|error| {
        Problem::busy("outcome-unknown", Duration::from_secs(1)).detail(format!(
            "the response of checkout was lost ({error}); send the request again with the same key"
        ))
    })?;
    if let Ok(purchase) = serde_json::from_slice(&body) {
        let key = request.headers.get(IDEMPOTENCY_KEY).and_then(|key| key.to_str().ok());
        stage.show_sale(&purchase, key.and_then(|key| IdempotencyKey::parse(key).ok()).as_ref());
    }
    Ok(Response::from_parts(parts, body.into()))
}

/// Show a purchase.
#[utoipa::path(
    get, path = "/v1/purchases/{id}", tag = "purchases", operation_id = "show_purchase",
    params(("id" = PurchaseId, Path, description = "From the answer to `POST /v1/purchases`")),
    responses(
        (status = 200, body = PurchaseView, description = "The purchase"),
        (status = 404, description = "`purchase-not-found`"),
    )
)]
pub(super) async fn show(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    pass(state.checkout(), request).await
}

/// Cancel a purchase.
///
/// Before the tickets exist it is undone. Afterwards it is refunded in full, and its tickets are invalid. Only an event
/// with `resell_cancelled` sells their seats again.
#[utoipa::path(
    post, path = "/v1/purchases/{id}/cancel", tag = "purchases", operation_id = "cancel_purchase",
    params(("id" = PurchaseId, Path, description = "From the answer to `POST /v1/purchases`")),
    responses(
        (status = 200, body = PurchaseView, description = "It is `cancelled`, or was `rejected` before"),
        (status = 202, body = PurchaseView, description = "It will be cancelled: look at `Location`"),
        (status = 404, description = "`purchase-not-found`"),
    )
)]
pub(super) async fn cancel(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    pass(state.checkout(), request).await
}
