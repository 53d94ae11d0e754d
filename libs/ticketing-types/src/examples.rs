//! Example responses for the OpenAPI documents: Alice buys one ticket for the example gala.
//!
//! Without them, Swagger UI invents a value for each field, and shows combinations that cannot occur.

use serde_json::{Map, Value, json};

const EVENT_ID: &str = "example-gala";
const PURCHASE_ID: &str = "01a2d701-2f3c-7f6f-b30c-22b59429f859";

/// The id of each invariant in an event's audit, and the evidence that it holds after Alice's purchase.
const FINDINGS: [(&str, &str); 10] = [
    ("I1", "100 seats = 99 available + 0 held + 1 sold"),
    ("I2", "1 of 100 seats sold, all to finished purchases"),
    ("I3", "1 purchase, each charged its price once or not at all; 4900 charged, in minor units"),
    ("I4", "1 idempotency key, each with one purchase and at most one charge"),
    ("I5", "0 refunded, in minor units, never more than was charged"),
    ("I6", "no purchase is pending, no seat is on hold, no payment is open"),
    ("I7", "1 hold, each released, expired or turned into its tickets"),
    ("I8", "1 write with fencing tokens 2 to 2, in order; 0 rejected as stale"),
    ("I10", "99 seats are left, and no buyer was rejected as sold out"),
    ("I11", "1 purchase, each consistent with its hold, its payment and the ledger"),
];

pub fn price() -> Value {
    json!({"amount_minor": 4900, "currency": "EUR"})
}

/// The gala, with `sold` of its 100 seats sold.
pub fn event(sold: u32) -> Value {
    json!({
        "id": EVENT_ID, "name": "Opening gala", "capacity": 100, "price": price(), "resell_cancelled": false,
        "available": 100 - sold, "held": 0, "sold": sold, "returned": 0, "oversold": 0,
        "availability": "available", "created_at": "2027-01-02T15:25:08.790Z"
    })
}

pub fn ticket() -> Value {
    json!({"id": "01a2d701-2f5c-7520-98b3-7043e7ce1104-1-1", "event_id": EVENT_ID})
}

/// A purchase that is still waiting for its seats.
pub fn pending_purchase() -> Value {
    json!({
        "id": PURCHASE_ID, "status": "pending", "buyer": "alice",
        "items": [{"event_id": EVENT_ID, "quantity": 1}], "tickets": [], "charge_strategy": "raft",
        "timings": {"total_ms": 0.0, "lock_wait_ms": 0.0, "section_ms": 0.0, "payment_ms": 0.0}
    })
}

pub(crate) fn completed_purchase() -> Value {
    let mut purchase = pending_purchase();
    purchase["status"] = json!("completed");
    purchase["tickets"] = json!([ticket()]);
    purchase["amount"] = price();
    purchase["timings"] = json!({
        "total_ms": 34.0, "admission_wait_ms": 0.031, "lock_wait_ms": 3.766, "section_ms": 2.325,
        "payment_ms": 15.509, "read_at": "2027-01-02T15:25:08.809Z", "written_at": "2027-01-02T15:25:08.811Z",
        "available_read": 100
    });
    purchase
}

pub fn cancelled_purchase() -> Value {
    let mut purchase = completed_purchase();
    purchase["status"] = json!("cancelled");
    purchase["tickets"][0]["invalid"] = json!(true);
    purchase
}

/// The gala's audit report, in which every invariant holds.
pub(crate) fn event_audit() -> Value {
    let mut invariants = Map::new();
    for (id, detail) in FINDINGS {
        invariants.insert(id.to_owned(), passed(detail));
    }

    json!({
        "event_id": EVENT_ID, "capacity": 100, "available": 99, "held": 0, "sold": 1, "returned": 0,
        "oversold": 0, "undersold": 0,
        "purchases": {"completed": 1, "declined": 0, "sold_out": 0, "pending": 0, "other": 0},
        "charged": 1, "double_charged": 0, "charged_by_retries": 0, "charged_without_ticket": 0,
        "ticket_without_charge": 0, "stale_tokens_rejected": 0,
        "invariants": invariants, "verdict": "pass"
    })
}

/// The whole shop's audit report, which also checks invariant I12.
pub(crate) fn shop_audit() -> Value {
    let mut invariants = Map::new();
    for (id, _) in FINDINGS {
        invariants.insert(id.to_owned(), passed("satisfied in 1 event"));
    }
    let shop_wide = passed("each sale, hold, payment and ledger entry belongs to an event");
    invariants.insert("I12".to_owned(), shop_wide);

    json!({
        "events": 1, "failed_events": [], "stray_records": [], "invariants": invariants, "verdict": "pass"
    })
}

fn passed(detail: &str) -> Value {
    json!({"verdict": "pass", "detail": detail})
}
