//! The routes of the shop. They check the input, and turn outcomes into statuses.

use std::fmt::Display;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::shop::{Outcome, Purchase, Shop};

const BODY_BYTES_MAX: usize = 4096;
const TEXT_BYTES_MAX: usize = 200;
const SEATS_MAX: u32 = 1_000_000;

type Answer = (StatusCode, Json<Value>);

pub fn routes(shop: Shop) -> Router {
    Router::new()
        .route("/tickets", post(buy).get(count))
        .route("/cancel", post(cancel))
        .route("/reset", post(reset))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(Arc::new(shop))
}

async fn buy(State(shop): State<Arc<Shop>>, headers: HeaderMap, body: Bytes) -> Result<Answer, Answer> {
    let body = serde_json::from_slice(&body).unwrap_or_default();
    Ok(match shop.buy(purchase(&headers, &body)?).await.map_err(unknown)? {
        Outcome::Ticket(id) => (StatusCode::CREATED, Json(json!({ "id": id }))),
        Outcome::SoldOut => error(StatusCode::CONFLICT, "sold out"),
        Outcome::Cancelled => error(StatusCode::GONE, "this purchase was cancelled"),
        Outcome::LockLost => unknown("the lock was lost in each attempt"),
    })
}

async fn cancel(State(shop): State<Arc<Shop>>, headers: HeaderMap, body: Bytes) -> Result<Answer, Answer> {
    let body = serde_json::from_slice(&body).unwrap_or_default();
    Ok(match shop.cancel(purchase(&headers, &body)?).await.map_err(unknown)? {
        true => (StatusCode::OK, Json(json!({ "status": "cancelled" }))),
        false => error(StatusCode::NOT_FOUND, "this buyer and key have no ticket"),
    })
}

fn purchase<'a>(headers: &'a HeaderMap, body: &'a Value) -> Result<Purchase<'a>, Answer> {
    let fits = |text: &&str| (1..=TEXT_BYTES_MAX).contains(&text.len());
    let buyer = body["buyer"].as_str().filter(fits);
    let key = headers.get("Idempotency-Key").and_then(|key| key.to_str().ok()).filter(fits);
    let (Some(buyer), Some(key)) = (buyer, key) else {
        let needed = r#"send {"buyer": "NAME"} and an ASCII header Idempotency-Key"#;
        return Err(error(StatusCode::BAD_REQUEST, format!("{needed}, each of 1 to {TEXT_BYTES_MAX} bytes")));
    };
    Ok(Purchase { buyer, key })
}

async fn reset(State(shop): State<Arc<Shop>>, body: Bytes) -> Answer {
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let Ok(seats @ 0..=SEATS_MAX) = serde_json::from_value(body["seats"].clone()) else {
        let needed = format!(r#"send {{"seats": N}}, with N from 0 to {SEATS_MAX}"#);
        return error(StatusCode::BAD_REQUEST, needed);
    };
    shop.reset(seats).await.map_or_else(unknown, |()| counted((0, seats.into())))
}

async fn count(State(shop): State<Arc<Shop>>) -> Answer {
    shop.count().await.map_or_else(unknown, counted)
}

fn counted((sold, free): (i64, i64)) -> Answer {
    (StatusCode::OK, Json(json!({ "sold": sold, "free": free })))
}

/// Never says "failed": a commit may have succeeded, or an earlier request with the same key.
fn unknown(cause: impl Display) -> Answer {
    eprintln!("answered 503: {cause}");
    error(StatusCode::SERVICE_UNAVAILABLE, "the outcome is not known; send the same request again")
}

fn error(status: StatusCode, text: impl Display) -> Answer {
    (status, Json(json!({ "error": text.to_string() })))
}
