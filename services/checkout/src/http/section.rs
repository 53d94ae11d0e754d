//! Exposes the row that the critical section writes, for the web page.
//!
//! That row is in the table `fence`. For one buyer and idempotency key, it stores the highest fencing token,
//! and the id of the purchase that owns the key. `domain/begin.rs` has the critical section.

use axum::Json;
use axum::extract::State;
use guard::fence;
use service_core::problem::Problem;
use service_kit::extract::ApiJson;
use ticketing_types::IdempotencyKey;
use ticketing_types::checkout::BuyTickets;
use ticketing_types::id::shorten_uuids;
use ticketing_types::stepping::{GuardedRow, Row};

use crate::domain::Checkout;
use crate::domain::error::CheckoutError;
use crate::domain::purchase::Order;

/// Look up the `fence` row for a buyer and idempotency key (read-only).
#[utoipa::path(
    post, path = "/v1/fence/lookup", tag = "audit", request_body = BuyTickets,
    params(("Idempotency-Key" = String, Header, description = "The purchase's idempotency key")),
    responses(
        (status = 200, body = GuardedRow, description = "The row and the name of its lock"),
        (
            status = 400,
            description = "`invalid-request`, `idempotency-key-missing`, `idempotency-key-invalid`"
        ),
    )
)]
pub(super) async fn row(
    State(checkout): State<Checkout>,
    key: IdempotencyKey,
    ApiJson(request): ApiJson<BuyTickets>,
) -> Result<Json<GuardedRow>, Problem> {
    let order = Order::new(request, &key);
    let (token, owner) =
        fence::show(&checkout.store.db, &order.fence_name()).await.map_err(CheckoutError::Database)?;
    // Redact the purchase's id, because anyone who knows it can cancel the purchase.
    let row = Row::Fence { owner: owner.as_deref().map(shorten_uuids), token };
    Ok(Json(GuardedRow { lock: order.lock_name(), row }))
}
