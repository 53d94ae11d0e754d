//! The handlers of the mock inventory (holds) and mock billing (payments). As in the real services, requests
//! are idempotent, and a released or voided id cannot be used again.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::{Hold, HoldState, MockServices, PRICE_MINOR, Payment, PaymentState, problem};

/// Reserves seats. Every event exists, except for `nowhere`.
pub(super) async fn place_hold(
    State(mock): State<MockServices>,
    Path(id): Path<String>,
    Json(body): Json<Value>,
) -> Response {
    let lines = body["items"].as_array().unwrap();
    if lines.iter().any(|line| line["event_id"] == "nowhere") {
        return problem(422, "unknown-event", json!({ "detail": "there is no event nowhere" }));
    }
    let quantity: i64 = lines.iter().map(|line| line["quantity"].as_i64().unwrap()).sum();

    let mut records = mock.records();
    match records.holds.get(&id).map(|hold| hold.state) {
        Some(HoldState::Placed | HoldState::Confirmed) => {}
        Some(HoldState::Released) => return problem(409, "hold-closed", json!({})),
        Some(HoldState::Expired) => return problem(409, "hold-expired", json!({})),
        None if records.stock < quantity => {
            let may_return = records.holds.values().any(|hold| hold.state == HoldState::Placed);
            let line = json!({
                "event_id": lines[0]["event_id"], "requested": quantity, "available": records.stock,
                "may_return": may_return,
            });
            return problem(409, "sold-out", json!({ "lines": [line] }));
        }
        None => {
            records.stock -= quantity;
            records.holds.insert(id.clone(), Hold { state: HoldState::Placed, quantity });
        }
    }

    let amount = json!({ "amount_minor": quantity * PRICE_MINOR, "currency": "EUR" });
    let timings = json!({ "lock_wait_ms": 2.0, "section_ms": 1.0 });
    Json(json!({
        "id": id, "items": lines, "amount": amount, "expires_at": "2100-01-01T00:00:00Z", "timings": timings,
    }))
    .into_response()
}

pub(super) async fn confirm_hold(State(mock): State<MockServices>, Path(id): Path<String>) -> Response {
    let mut records = mock.records();
    match records.holds.get_mut(&id) {
        Some(hold) if matches!(hold.state, HoldState::Placed | HoldState::Confirmed) => {
            hold.state = HoldState::Confirmed;
            let tickets: Vec<_> = (0..hold.quantity)
                .map(|n| json!({ "id": format!("{id}-{n}"), "event_id": "gala" }))
                .collect();
            Json(json!({ "id": id, "tickets": tickets })).into_response()
        }
        Some(hold) if hold.state == HoldState::Released => problem(409, "hold-closed", json!({})),
        Some(_) => problem(409, "hold-expired", json!({})),
        None => problem(404, "hold-not-found", json!({})),
    }
}

pub(super) async fn cancel_tickets(State(mock): State<MockServices>, Path(id): Path<String>) -> Response {
    if mock.hold(&id) != Some(HoldState::Confirmed) {
        return problem(404, "hold-not-found", json!({}));
    }
    mock.records().cancelled_tickets.insert(id);
    StatusCode::NO_CONTENT.into_response()
}

/// Frees the seats. An unknown id is stored as released, so that a delayed hold is rejected.
pub(super) async fn release_hold(State(mock): State<MockServices>, Path(id): Path<String>) -> Response {
    let mut records = mock.records();
    let released = Hold { state: HoldState::Released, quantity: 0 };
    let hold = records.holds.entry(id).or_insert(released);
    match hold.state {
        HoldState::Confirmed => return problem(409, "hold-confirmed", json!({})),
        HoldState::Placed => {
            hold.state = HoldState::Released;
            let freed_seats = hold.quantity;
            records.stock += freed_seats;
        }
        HoldState::Released | HoldState::Expired => {}
    }
    StatusCode::NO_CONTENT.into_response()
}

/// Reserves the money. Every card is accepted, except for `card_declined`.
pub(super) async fn authorize(
    State(mock): State<MockServices>,
    Path(id): Path<String>,
    Json(body): Json<Value>,
) -> Response {
    let mut records = mock.records();
    let is_declined = body["card"] == "card_declined";
    let payment = records.payments.entry(id.clone()).or_insert(Payment {
        state: if is_declined { PaymentState::Declined } else { PaymentState::Authorized },
        amount_minor: body["amount"]["amount_minor"].as_i64().unwrap(),
        captures: 0,
        refunded_minor: 0,
    });
    match payment.state {
        PaymentState::Declined => problem(402, "payment-declined", json!({})),
        PaymentState::Voided => problem(409, "payment-voided", json!({})),
        PaymentState::Authorized => payment_response(&id, "authorized", payment),
        PaymentState::Captured => payment_response(&id, "captured", payment),
    }
}

/// Returns a payment. Checkout reads only its amount, so the status is fixed.
pub(super) async fn payment(State(mock): State<MockServices>, Path(id): Path<String>) -> Response {
    payment_response(&id, "authorized", &mock.records().payments[&id])
}

pub(super) async fn capture(State(mock): State<MockServices>, Path(id): Path<String>) -> Response {
    let mut records = mock.records();
    match records.payments.get_mut(&id) {
        Some(payment) if payment.state == PaymentState::Authorized => {
            payment.state = PaymentState::Captured;
            payment.captures += 1;
            payment_response(&id, "captured", payment)
        }
        Some(payment) if payment.state == PaymentState::Captured => {
            payment_response(&id, "captured", payment)
        }
        Some(payment) if payment.state == PaymentState::Voided => problem(409, "payment-voided", json!({})),
        _ => problem(409, "payment-not-authorized", json!({})),
    }
}

/// Captures a batch, and responds with the ids that succeeded.
pub(super) async fn capture_many(State(mock): State<MockServices>, Json(body): Json<Value>) -> Response {
    mock.records().batch_capture_calls += 1;
    let mut captured = Vec::new();
    for id in body["payment_ids"].as_array().unwrap() {
        let path = Path(id.as_str().unwrap().to_owned());
        if capture(State(mock.clone()), path).await.status().is_success() {
            captured.push(id);
        }
    }
    Json(json!({ "payment_ids": captured })).into_response()
}

/// Ends an authorization. An unknown id is stored as voided, so that a delayed authorization is rejected.
pub(super) async fn void(State(mock): State<MockServices>, Path(id): Path<String>) -> Response {
    let mut records = mock.records();
    let payment = records.payments.entry(id.clone()).or_insert(Payment {
        state: PaymentState::Voided,
        amount_minor: 0,
        captures: 0,
        refunded_minor: 0,
    });
    if payment.state == PaymentState::Captured {
        return problem(409, "payment-captured", json!({}));
    }
    payment.state = PaymentState::Voided;
    payment_response(&id, "voided", payment)
}

pub(super) async fn refund(
    State(mock): State<MockServices>,
    Path(id): Path<String>,
    Json(body): Json<Value>,
) -> Response {
    let mut records = mock.records();
    let payment = records.payments.get_mut(&id).unwrap();
    assert_eq!(payment.state, PaymentState::Captured);
    assert!(body.get("amount").is_none(), "checkout always refunds the whole remainder");

    payment.refunded_minor = payment.amount_minor;
    let amount = json!({ "amount_minor": payment.amount_minor, "currency": "EUR" });
    Json(json!({ "id": body["id"], "payment_id": id, "amount": amount, "refundable_minor": 0 }))
        .into_response()
}

fn payment_response(id: &str, status: &str, payment: &Payment) -> Response {
    let amount = json!({ "amount_minor": payment.amount_minor, "currency": "EUR" });
    let timings = json!({ "lock_wait_ms": 1.0, "section_ms": 1.0 });
    let created_at = "2026-01-01T00:00:00Z";
    Json(json!({
        "id": id, "status": status, "amount": amount, "refunded_minor": 0, "created_at": created_at,
        "timings": timings,
    }))
    .into_response()
}
