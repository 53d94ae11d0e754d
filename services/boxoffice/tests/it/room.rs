//! `GET /v1/room`: what the phones know about their sale.

use std::time::{Duration, Instant};

use axum::extract::Path;
use axum::routing::get;
use axum::{Json, Router};
use boxoffice::Config;
use futures::future::join_all;
use serde_json::{Value, json};
use testkit::repeat_until;

use crate::stub::{FrontDoor, Stub, config};

/// Status, tickets, and the number of free seats that was read.
const PURCHASES: [(&str, i64, i64); 6] = [
    ("completed", 1, 5),
    ("cancelled", 1, 5),
    ("completed", 2, 5),
    ("completed", 2, 4),
    ("rejected", 1, 5),
    ("pending", 1, 3),
];

/// How long the front door waits for a service when it reads a room.
const READING_MAX: Duration = Duration::from_secs(2);

fn purchase(at: usize) -> Value {
    let (status, quantity, read) = PURCHASES[at];
    let timings =
        json!({"total_ms": 1, "lock_wait_ms": 0, "section_ms": 1, "payment_ms": 0, "available_read": read});
    let items = json!([{"event_id": "room-none-1", "quantity": quantity}]);
    json!({
        "id": format!("secret-{at}"),
        "status": status,
        "buyer": "ana",
        "items": items,
        "timings": timings
    })
}

/// Reads the room again if a stall of the machine has caused a 503.
async fn read_room_retrying(door: &FrontDoor) -> Value {
    let read = async || Some(door.json("/v1/room").await).filter(|room| room["status"] != 503);
    repeat_until("the room is read in time", read).await
}

#[tokio::test]
async fn all_phones_share_one_count_of_each_seat_until_the_stage_is_cleared() {
    let event = json!({"id": "room-none-1", "name": "Room", "capacity": 5, "available": 1,
        "held": 1, "sold": 6,
        "oversold": 1, "availability": "available", "price": {"amount_minor": 1, "currency": "EUR"},
        "created_at": "2020-01-01T00:00:00Z"});
    let records = json!({"purchases": (0..PURCHASES.len()).map(purchase).collect::<Vec<_>>()});
    let one = async |Path(id): Path<String>| Json(purchase(id["secret-".len()..].parse().expect("a number")));
    let routes = Router::new()
        .route("/v1/events", get(async move || Json(json!({"events": [event]}))))
        .route("/v1/audit-records/room-none-1", get(async move || Json(records)))
        .route("/v1/purchases/{id}", get(one));
    // A refresh that times out leaves part of its count to the next one, so start over after a stall.
    let (services, door, rooms, took) = repeat_until("readings without a timeout", async || {
        let services = Stub::with(routes.clone());
        let urls = || vec![services.url()];
        let door =
            FrontDoor::open(Config { inventory_urls: urls(), checkout_urls: urls(), ..config() }).await;
        let began = Instant::now();
        let rooms = join_all((0..50).map(|_| door.json("/v1/room"))).await;
        let took = began.elapsed();
        let has_timed_out = took >= READING_MAX && rooms.iter().any(|room| room["counted"] != 6);
        (!has_timed_out).then_some((services, door, rooms, took))
    })
    .await;

    for room in rooms {
        assert_eq!(room["repeated"], json!([{"number": 1, "times": 3}, {"number": 2, "times": 2}]), "{room}");
        assert_eq!((&room["counted"], &room["is_protected"]), (&json!(6), &json!(false)));
        assert!(!room.to_string().contains("secret"), "{room}");
    }
    let readings = services.count("GET /v1/events?prefix=room-");
    assert!((1..=1 + took.as_millis() / 500).contains(&(readings as u128)), "{readings}");
    assert_eq!(services.count("GET /v1/purchases/"), 4);

    door.http.delete(door.url("/v1/stage")).send().await.expect("an answer");
    let room = read_room_retrying(&door).await;
    assert_eq!((&room["event"], &room["repeated"]), (&Value::Null, &json!([])), "{room}");
}

#[tokio::test]
async fn no_seat_is_counted_after_one_has_returned() {
    let event = json!({"id": "room-none-1", "name": "Room", "capacity": 5, "available": 0,
        "held": 0, "sold": 5,
        "returned": 1, "oversold": 0, "availability": "sold_out", "price": {
            "amount_minor": 1,
            "currency": "EUR"
        },
        "created_at": "2020-01-01T00:00:00Z"});
    let services =
        Stub::with(Router::new().route("/v1/events", get(async move || Json(json!({"events": [event]})))));
    let urls = || vec![services.url()];
    let door = FrontDoor::open(Config { inventory_urls: urls(), checkout_urls: urls(), ..config() }).await;
    let room = read_room_retrying(&door).await;
    assert_eq!((&room["counted"], &room["repeated"]), (&json!(0), &json!([])), "{room}");
    assert_eq!(services.count("GET /v1/audit-records"), 0);
}
