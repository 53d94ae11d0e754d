//! Tests `GET /v1/room`. A room is an event that a talk's audience buys on its phones. Its view lists the
//! seats that were sold more than once.

use std::time::{Duration, Instant};

use axum::extract::Path;
use axum::routing::get;
use axum::{Json, Router};
use boxoffice::Config;
use futures::future::join_all;
use serde_json::{Value, json};
use testkit::{DEADLINE, repeat_until};

use crate::stub::{BoxOffice, Stub, config};

#[derive(Clone, Copy)]
struct Purchase {
    status: &'static str,
    quantity: i64,
    /// The number of free seats that the purchase read, which determines its seat numbers.
    available_read: i64,
}

/// The purchases of a room with five seats. The first four got six tickets in total.
const PURCHASES: [Purchase; 6] = [
    Purchase { status: "completed", quantity: 1, available_read: 5 }, // seat 1
    Purchase { status: "cancelled", quantity: 1, available_read: 5 }, // seat 1
    Purchase { status: "completed", quantity: 2, available_read: 5 }, // seats 1 and 2
    Purchase { status: "completed", quantity: 2, available_read: 4 }, // seats 2 and 3
    Purchase { status: "rejected", quantity: 1, available_read: 5 },
    Purchase { status: "pending", quantity: 1, available_read: 3 },
];

/// How long the box office caches a room.
const CACHE_TTL_MS: u128 = 500;
/// How long the box office waits for a service when it reads a room.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

fn purchase_json(index: usize) -> Value {
    let Purchase { status, quantity, available_read } = PURCHASES[index];
    let timings = json!({
        "total_ms": 1,
        "lock_wait_ms": 0,
        "section_ms": 1,
        "payment_ms": 0,
        "available_read": available_read
    });
    let items = json!([{"event_id": "room-none-1", "quantity": quantity}]);
    json!({
        "id": format!("secret-{index}"),
        "status": status,
        "buyer": "ana",
        "items": items,
        "timings": timings
    })
}

/// Returns the routes of inventory and checkout, for a room with [`PURCHASES`].
fn routes_of(event: Value) -> Router {
    let records = json!({"purchases": (0..PURCHASES.len()).map(purchase_json).collect::<Vec<_>>()});
    let get_purchase = async |Path(id): Path<String>| {
        let index = id["secret-".len()..].parse().expect("a number");
        Json(purchase_json(index))
    };
    Router::new()
        .route("/v1/events", get(async move || Json(json!({"events": [event]}))))
        .route("/v1/audit-records/room-none-1", get(async move || Json(records)))
        .route("/v1/purchases/{id}", get(get_purchase))
}

/// Reads the room, and retries after a 503, which a stalled test machine can cause.
async fn read_room_retrying(office: &BoxOffice) -> Value {
    let read = async || Some(office.get_json("/v1/room").await).filter(|room| room["status"] != 503);
    repeat_until("the room is read in time", read).await
}

#[tokio::test]
async fn all_phones_share_one_count_of_each_seat_until_the_stage_is_cleared() {
    let event = json!({
        "id": "room-none-1",
        "name": "Room",
        "capacity": 5,
        "available": 1,
        "held": 1,
        "sold": 6,
        "returned": 0,
        "resell_cancelled": false,
        "oversold": 1,
        "availability": "available",
        "price": {"amount_minor": 1, "currency": "EUR"},
        "created_at": "2020-01-01T00:00:00Z"
    });
    let routes = routes_of(event);

    // A refresh that times out leaves part of its count to the next one, so start over after a stall.
    let (services, office, rooms, elapsed) = repeat_until("readings without a timeout", async || {
        let services = Stub::start(routes.clone());
        let urls = || vec![services.url()];
        let office =
            BoxOffice::start(Config { inventory_urls: urls(), checkout_urls: urls(), ..config() }).await;

        let started_at = Instant::now();
        let rooms = join_all((0..50).map(|_| office.get_json("/v1/room"))).await;
        let elapsed = started_at.elapsed();
        let has_timed_out = elapsed >= READ_TIMEOUT && rooms.iter().any(|room| room["counted"] != 6);
        (!has_timed_out).then_some((services, office, rooms, elapsed))
    })
    .await;

    for room in rooms {
        assert_eq!(room["repeated"], json!([{"number": 1, "times": 3}, {"number": 2, "times": 2}]), "{room}");
        assert_eq!(room["counted"], 6);
        assert_eq!(room["is_protected"], false);
        assert!(!room.to_string().contains("secret"), "{room}");
    }

    // The 50 requests shared the cache, and each purchase with tickets was fetched once.
    let refreshes = services.count("GET /v1/events?prefix=room-");
    let refreshes_max = 1 + elapsed.as_millis() / CACHE_TTL_MS;
    assert!((1..=refreshes_max).contains(&(refreshes as u128)), "{refreshes}");
    assert_eq!(services.count("GET /v1/purchases/"), 4);
    let reads_of_the_list = services.count("GET /v1/audit-records/room-none-1?listed_only=true");
    assert_eq!(services.count("GET /v1/audit-records"), reads_of_the_list, "no read searches all carts");

    // The pages get the same sales, without a second read.
    testkit::eventually(DEADLINE, "a message with the sales", async || {
        let stream = office.get("/v1/stream?end_after=500ms").await.text().await.expect("text");
        (stream.matches("available_read").count() == 4).then_some(())
    })
    .await;
    assert_eq!(services.count("GET /v1/purchases/"), 4);

    office.http.delete(office.url("/v1/stage")).send().await.expect("a response");
    let room = read_room_retrying(&office).await;
    assert_eq!(room["event"], Value::Null, "{room}");
    assert_eq!(room["repeated"], json!([]), "{room}");
}

#[tokio::test]
async fn no_seat_is_counted_after_one_has_returned() {
    let event = json!({
        "id": "room-none-1",
        "name": "Room",
        "capacity": 5,
        "available": 0,
        "held": 0,
        "sold": 5,
        "returned": 1,
        "resell_cancelled": true,
        "oversold": 0,
        "availability": "sold_out",
        "price": {"amount_minor": 1, "currency": "EUR"},
        "created_at": "2020-01-01T00:00:00Z"
    });
    let services = Stub::start(routes_of(event));
    let urls = || vec![services.url()];
    let office = BoxOffice::start(Config { inventory_urls: urls(), checkout_urls: urls(), ..config() }).await;

    // The pages still need the sales.
    let room = repeat_until("the sales are read in time", async || {
        let room = read_room_retrying(&office).await;
        (services.count("GET /v1/purchases/") >= 4).then_some(room)
    })
    .await;
    assert_eq!(room["counted"], 0, "{room}");
    assert_eq!(room["repeated"], json!([]), "{room}");
}
