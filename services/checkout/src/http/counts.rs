//! Handlers that supply the box office's metrics.
//!
//! The box office has no access to checkout's database, so it reads these counts over HTTP.

use axum::Json;
use axum::extract::State;
use service_core::problem::Problem;
use service_db::problem;
use service_kit::extract::ApiJson;
use ticketing_types::billing::PaymentIds;
use ticketing_types::counts::{ChargeTerms, PendingCounts};

use crate::domain::Checkout;

const LOOKUP_IDS_MAX: usize = 1000;

/// Count pending purchases.
#[utoipa::path(
    get,
    path = "/v1/counts/pending",
    tag = "audit",
    responses((status = 200, body = PendingCounts))
)]
pub(super) async fn pending(State(checkout): State<Checkout>) -> Result<Json<PendingCounts>, Problem> {
    checkout.store.count_pending().await.map(Json).map_err(|error| problem(&error))
}

/// List the purchases that share a buyer and idempotency key.
#[utoipa::path(
    get,
    path = "/v1/counts/repeated",
    tag = "audit",
    responses((status = 200, body = Vec<String>))
)]
pub(super) async fn repeated(State(checkout): State<Checkout>) -> Result<Json<Vec<String>>, Problem> {
    checkout.store.repeated_purchases().await.map(Json).map_err(|error| problem(&error))
}

/// Look up each payment's buyer, idempotency key and charge strategy.
#[utoipa::path(
    post, path = "/v1/counts/terms", tag = "audit", request_body = PaymentIds,
    responses((status = 200, body = Vec<ChargeTerms>), (status = 400, description = "`invalid-request`"))
)]
pub(super) async fn terms(
    State(checkout): State<Checkout>,
    ApiJson(lookup): ApiJson<PaymentIds>,
) -> Result<Json<Vec<ChargeTerms>>, Problem> {
    if lookup.payment_ids.len() > LOOKUP_IDS_MAX {
        return Err(Problem::invalid("/payment_ids", "up to 1000 payments can be looked up at once"));
    }
    checkout.store.charge_terms(&lookup.payment_ids).await.map(Json).map_err(|error| problem(&error))
}
