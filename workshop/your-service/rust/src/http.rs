//! The routes of the shop. They check the input, and turn outcomes into statuses.

use std::fmt::Display;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::shop::{Counts, Outcome, Purchase, Shop};

const BODY_BYTES_MAX: usize = 4096;
/// The limit for a buyer's name, and for an idempotency key.
const TEXT_BYTES_MAX: usize = 200;
const SEATS_MAX: u32 = 1_000_000;

type JsonResponse = (StatusCode, Json<Value>);

pub fn routes(shop: Shop) -> Router {
    Router::new()
        .route("/tickets", post(buy).get(count))
        .route("/cancel", post(cancel))
        .route("/reset", post(reset))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(Arc::new(shop))
}

async fn buy(
    State(shop): State<Arc<Shop>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<JsonResponse, JsonResponse> {
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let request = parse_purchase(&headers, &body)?;

    let outcome = shop.buy(request).await.map_err(outcome_unknown)?;
    Ok(match outcome {
        Outcome::Ticket(id) => (StatusCode::CREATED, Json(json!({ "id": id }))),
        Outcome::SoldOut => error(StatusCode::CONFLICT, "sold out"),
        Outcome::Cancelled => error(StatusCode::GONE, "this purchase was cancelled"),
        Outcome::LockLost => outcome_unknown("the lock was lost in each attempt"),
    })
}

async fn cancel(
    State(shop): State<Arc<Shop>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<JsonResponse, JsonResponse> {
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let request = parse_purchase(&headers, &body)?;

    let is_cancelled = shop.cancel(request).await.map_err(outcome_unknown)?;
    if is_cancelled {
        Ok((StatusCode::OK, Json(json!({ "status": "cancelled" }))))
    } else {
        Ok(error(StatusCode::NOT_FOUND, "this buyer and key have no ticket"))
    }
}

/// Reads the buyer and the idempotency key. Callers pass invalid JSON as `null`, which has no buyer.
fn parse_purchase<'a>(headers: &'a HeaderMap, body: &'a Value) -> Result<Purchase<'a>, JsonResponse> {
    let has_valid_length = |text: &&str| (1..=TEXT_BYTES_MAX).contains(&text.len());
    let buyer = body["buyer"].as_str().filter(has_valid_length);
    let key = headers.get("Idempotency-Key").and_then(|key| key.to_str().ok()).filter(has_valid_length);
    let (Some(buyer), Some(key)) = (buyer, key) else {
        let usage = r#"send {"buyer": "NAME"} and an ASCII header Idempotency-Key"#;
        return Err(error(StatusCode::BAD_REQUEST, format!("{usage}, each of 1 to {TEXT_BYTES_MAX} bytes")));
    };
    Ok(Purchase { buyer, key })
}

async fn reset(State(shop): State<Arc<Shop>>, body: Bytes) -> JsonResponse {
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let Ok(seats @ 0..=SEATS_MAX) = serde_json::from_value(body["seats"].clone()) else {
        let usage = format!(r#"send {{"seats": N}}, with N from 0 to {SEATS_MAX}"#);
        return error(StatusCode::BAD_REQUEST, usage);
    };

    match shop.reset(seats).await {
        Ok(()) => counts_response(Counts { sold: 0, free: seats.into() }),
        Err(cause) => outcome_unknown(cause),
    }
}

async fn count(State(shop): State<Arc<Shop>>) -> JsonResponse {
    shop.count().await.map_or_else(outcome_unknown, counts_response)
}

fn counts_response(Counts { sold, free }: Counts) -> JsonResponse {
    (StatusCode::OK, Json(json!({ "sold": sold, "free": free })))
}

/// Never says "failed": a commit may have succeeded, or an earlier request with the same key.
fn outcome_unknown(cause: impl Display) -> JsonResponse {
    eprintln!("responded with 503: {cause}");
    error(StatusCode::SERVICE_UNAVAILABLE, "the outcome is not known; send the same request again")
}

fn error(status: StatusCode, text: impl Display) -> JsonResponse {
    (status, Json(json!({ "error": text.to_string() })))
}
