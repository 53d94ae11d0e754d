//! The purchase handlers: buy, list, get and cancel.
//!
//! `order.rs` parses a new purchase's body, and `response.rs` builds its response.

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::value::RawValue;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath, ApiQuery};
use ticketing_types::checkout::{BuyTickets, PurchaseList, PurchaseStatus, PurchaseView};
use ticketing_types::header::{FAULT, IGNORED_INPUT};
use ticketing_types::purchase_api::{PurchaseHeaders, PurchaseResponses};
use ticketing_types::{Buyer, CallContext, IdempotencyKey, PurchaseId};
use tracing::Span;

use super::response::{self, RETRY_AFTER};
use crate::domain::Checkout;
use crate::domain::buy::Bought;
use crate::domain::error::CheckoutError;

const LIST_LIMIT_MAX: u32 = 100;
const LIST_LIMIT_DEFAULT: u32 = 20;

/// Buy tickets.
///
/// Buys the whole cart or nothing. Requests with the same buyer and idempotency key are the same purchase.
#[utoipa::path(
    post, path = "/v1/purchases", tag = "checkout", request_body = BuyTickets,
    params(PurchaseHeaders), responses(PurchaseResponses)
)]
pub(super) async fn buy(
    State(checkout): State<Checkout>,
    context: CallContext,
    key: IdempotencyKey,
    headers: HeaderMap,
    ApiJson(body): ApiJson<Box<RawValue>>,
) -> Result<Response, Problem> {
    let warning_header = ignored_fault_header(&headers, &context);
    let order = super::order::parse_order(&checkout, body.get().as_bytes(), &key).await?;
    let buyer = order.buyer.clone();
    let trace_id = context.trace_id().map(str::to_owned);

    let result = checkout.buy(order, context).await;
    let bought = result.inspect_err(|error| checkout.log_error(error, &buyer, trace_id.as_deref()))?;

    let response = match bought {
        Bought::Ended { purchase, replayed } => {
            if replayed {
                checkout.log_replay(&purchase, trace_id.as_deref());
            }
            Span::current().record("purchase.id", purchase.id.as_str());
            response::stored(*purchase, replayed)
        }
        Bought::InProgress(view) => {
            Span::current().record("purchase.id", view.id.as_str());
            in_progress(*view)
        }
    };
    Ok((warning_header, response).into_response())
}

/// Returns a response header that reports an ignored `Fault` header (`--no-faults`). Without it, the client
/// would believe that its purchase had survived the fault.
fn ignored_fault_header(
    headers: &HeaderMap,
    context: &CallContext,
) -> Option<[(&'static str, &'static str); 1]> {
    let wants_fault = headers.get(FAULT).is_some_and(|value| !value.is_empty());
    (wants_fault && context.fault.spec.is_none()).then_some([(IGNORED_INPUT, FAULT)])
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ListQuery {
    /// Filter by buyer.
    buyer: Option<Buyer>,
    /// The maximum number of results, 1 to 100 (default: 20).
    #[param(minimum = 1, maximum = 100)]
    limit: Option<u32>,
}

/// List the newest purchases.
///
/// Listed ids stay valid: if a listed purchase times out waiting for its seats, it keeps running, and its
/// buyer gets 202 instead of 503.
#[utoipa::path(
    get, path = "/v1/purchases", tag = "checkout", params(ListQuery),
    responses((status = 200, body = PurchaseList), (status = 400, description = "`invalid-request`"))
)]
pub(super) async fn list(
    State(checkout): State<Checkout>,
    ApiQuery(query): ApiQuery<ListQuery>,
) -> Result<Json<PurchaseList>, Problem> {
    let limit = query.limit.unwrap_or(LIST_LIMIT_DEFAULT);
    if !(1..=LIST_LIMIT_MAX).contains(&limit) {
        return Err(Problem::invalid("/limit", "limit must be a whole number from 1 to 100"));
    }

    let purchases = checkout.list(query.buyer.as_ref(), limit).await.map_err(CheckoutError::Database)?;
    let purchases = purchases.iter().map(|purchase| purchase.view()).collect();
    Ok(Json(PurchaseList { purchases }))
}

/// Get a purchase.
#[utoipa::path(
    get, path = "/v1/purchases/{id}", tag = "checkout",
    params(("id" = PurchaseId, Path, description = "The purchase")),
    responses((status = 200, body = PurchaseView), (status = 404, description = "`purchase-not-found`"))
)]
pub(super) async fn get(
    State(checkout): State<Checkout>,
    ApiPath(id): ApiPath<PurchaseId>,
) -> Result<Json<PurchaseView>, Problem> {
    let purchase = checkout.store.get(&id).await.map_err(CheckoutError::Database)?;
    let purchase = purchase.ok_or(CheckoutError::NotFound)?;
    Ok(Json(PurchaseView { created_at: Some(purchase.created_at), ..purchase.view() }))
}

/// Cancel a purchase.
///
/// If no tickets were issued yet, the purchase is rolled back. Otherwise the remaining charge is refunded,
/// and the tickets become invalid.
#[utoipa::path(
    post, path = "/v1/purchases/{id}/cancel", tag = "checkout",
    params(("id" = PurchaseId, Path, description = "The purchase")),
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
pub(super) async fn cancel(
    State(checkout): State<Checkout>,
    context: CallContext,
    headers: HeaderMap,
    ApiPath(id): ApiPath<PurchaseId>,
) -> Result<Response, Problem> {
    let warning_header = ignored_fault_header(&headers, &context);
    Span::current().record("purchase.id", id.as_str());

    let view = checkout.cancel(id, context).await?;
    let response = match view.status {
        PurchaseStatus::Pending => in_progress(view),
        PurchaseStatus::Completed | PurchaseStatus::Rejected | PurchaseStatus::Cancelled => {
            Json(view).into_response()
        }
    };
    Ok((warning_header, response).into_response())
}

/// Returns 202, with the purchase's `Location`.
fn in_progress(view: PurchaseView) -> Response {
    let retry_after = HeaderValue::from(RETRY_AFTER.as_secs());
    let headers = [(header::LOCATION, response::location(&view.id)), (header::RETRY_AFTER, retry_after)];
    (StatusCode::ACCEPTED, headers, Json(view)).into_response()
}
