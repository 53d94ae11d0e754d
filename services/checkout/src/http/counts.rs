//! What the front door reads for its metrics.

use axum::Json;
use axum::extract::State;
use service_db::problem;
use service_kit::{ApiJson, Problem};
use ticketing_types::billing::PaymentIds;
use ticketing_types::counts::{ChargeTerms, PendingCounts};

use crate::domain::Checkout;

/// Ids in one lookup.
const IDS_MAX: usize = 1000;

/// Count the purchases that have not ended.
#[utoipa::path(
    get,
    path = "/v1/counts/pending",
    tag = "audit",
    responses((status = 200, body = PendingCounts))
)]
pub(super) async fn pending(State(checkout): State<Checkout>) -> Result<Json<PendingCounts>, Problem> {
    checkout.store.count_pending().await.map(Json).map_err(|error| problem(&error))
}

/// List the ids of the purchases that have the same buyer and key as another one.
#[utoipa::path(
    get,
    path = "/v1/counts/repeated",
    tag = "audit",
    responses((status = 200, body = Vec<String>))
)]
pub(super) async fn repeated(State(checkout): State<Checkout>) -> Result<Json<Vec<String>>, Problem> {
    checkout.store.repeated_purchases().await.map(Json).map_err(|error| problem(&error))
}

/// Look up the buyer, the key and the charge strategy of payments.
#[utoipa::path(
    post, path = "/v1/counts/terms", tag = "audit", request_body = PaymentIds,
    responses((status = 200, body = Vec<ChargeTerms>), (status = 400, description = "`invalid-request`"))
)]
pub(super) async fn terms(
    State(checkout): State<Checkout>,
    ApiJson(lookup): ApiJson<PaymentIds>,
) -> Result<Json<Vec<ChargeTerms>>, Problem> {
    if lookup.payment_ids.len() > IDS_MAX {
        return Err(Problem::invalid("/payment_ids", "up to 1000 payments can be looked up at once"));
    }
    checkout.store.charge_terms(&lookup.payment_ids).await.map(Json).map_err(|error| problem(&error))
}
