//! Shops that sell the right number of tickets, and name a seat in each response.

use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::routing::{get, post};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::{for_each_at_once, loadtest, says};

/// Seat numbers from a shop that decrements its stock safely, but first computes the seat as `count(*) + 1`.
const HALF_REPAIRED: [u8; 10] = [1, 2, 2, 2, 2, 3, 4, 6, 5, 10];
const SAFE: [u8; 10] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
const SALE: &str = r#"{"id": ID, "row": "A", "seat": SEAT, "quantity": 1, "price": 49}"#;
const COUNT: &str = "--count SHOP/count --count-wait 0";
const ROUNDS: &str = "--rounds 2 --reset SHOP/reset";

/// The keys of the purchases that have a ticket.
type Sold = State<Arc<Mutex<Vec<HeaderValue>>>>;

/// Tests a shop that sells these seats in this order, and checks the exit status and some words.
async fn expect(sale: &'static str, seats: &[u8], flags: &str, status: i32, words: &str) {
    let hall = seats.to_vec();
    let buy = async move |sold: Sold, headers: HeaderMap, _body: String| {
        let mut sold = sold.lock().unwrap();
        let key = &headers["idempotency-key"];
        if !sold.contains(key) && sold.len() < hall.len() {
            sold.push(key.clone());
        }
        let Some(at) = sold.iter().position(|other| other == key) else {
            return (StatusCode::CONFLICT, r#"{"error": "sold out", "seat": 0}"#.to_owned());
        };
        let body = sale.replace("ID", &(100 + at).to_string()).replace("SEAT", &hall[at].to_string());
        (StatusCode::CREATED, body.replace("ROW", &(1 + at / 3).to_string()))
    };
    let routes = axum::Router::new()
        .route("/buy", post(buy))
        .route("/count", get(async |sold: Sold| sold.lock().unwrap().len().to_string()))
        .route("/reset", post(async |sold: Sold| sold.lock().unwrap().clear()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, routes.with_state(Arc::default())).into_future());

    let line = format!("race SHOP/buy --seats {} --buyers {} {flags}", seats.len(), seats.len() + 3);
    let (exit, text) = loadtest(line.replace("SHOP", &origin).trim(), "/".as_ref()).await;
    assert_eq!(exit, Some(status), "{sale} {seats:?} {flags}\n{text}");
    assert!(says(&text, words), "{sale} {seats:?} {flags}\n{text}");
}

#[thorough::only]
#[tokio::test]
async fn one_seat_for_several_buyers_is_unknown_until_its_field_is_named_and_the_safe_twin_passes() {
    for_each_at_once(["", COUNT, ROUNDS], async |flags| {
        let named = format!("--seat-field seat {flags}");
        expect(SALE, &HALF_REPAIRED, flags, 2, r#"4 buyers got the same seat: "seat" is 2"#).await;
        if flags.is_empty() || thorough::enabled!() {
            expect(SALE, &HALF_REPAIRED, &named, 1, "Seat 2 was sold 4 times").await;
            expect(SALE, &SAFE, flags, 0, "No oversell").await;
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_generated_hall_passes_only_if_its_seats_differ() {
    let sales = [
        (r#"{"id": ID, "tickets": [{"seatNumber": "A-SEAT"}]}"#, "tickets.seatNumber"),
        (r#"{"id": ID, "seats": [SEAT]}"#, "seats"),
        (r#"{"id": ID, "seat": {"row": 7, "number": SEAT}}"#, "seat.number"),
        (r#"{"data": {"id": ID, "assigned_seat": SEAT}}"#, "data.assigned_seat"),
        (r#"[{"id": ID, "seat_ids": ["SEAT"]}]"#, "seat_ids"),
        (r#"{"id": ID, "seats": [{"id": SEAT}]}"#, "seats.id"),
        (r#"{"id": ID, "seat": {"_id": "cSEAT"}}"#, "seat._id"),
        (r#"{"id": ID, "Seat Number": SEAT}"#, "Seat_Number"),
        (r#"{"id": ID, "showSeatId": SEAT}"#, "showSeatId"),
        (r#"{"id": ID, "seat_row": 2, "seat_col": SEAT}"#, "seat_row,seat_col"),
        (r#"{"id": ID, "seats": "BSEAT", "seats_left": ID}"#, "seats"),
        (r#"{"id": ID, "seatInfo": {"position": SEAT}}"#, "seatInfo.position"),
    ];
    let seeds = 0..if thorough::enabled!() { 12 } else { 2 };
    for_each_at_once(seeds.zip(sales), async |(seed, (sale, field))| {
        let random = &mut SmallRng::seed_from_u64(seed);
        let mut seats: Vec<u8> = (11..random.random_range(14..=18)).collect();
        let named = format!("--seat-field {field}");
        expect(sale, &seats, if seed % 2 == 0 { "" } else { &named }, 0, "No two buyers got the same").await;

        seats[1] = seats[0];
        seats.shuffle(random);
        expect(sale, &seats, "", 2, &format!("add {named} If")).await;
        expect(sale, &seats, &named, 1, "11 was sold 2 times").await;
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn only_the_fields_of_a_seat_are_compared() {
    let no_seat = r#"{"id": ID, "seats": 1, "price_per_seat": 9, "seat_type": "A", "seat": null,
        "hall": {"seats": [{"id": 1}, {"id": 2}]}}"#;
    let cases = [
        (no_seat, "", 0, "Seat numbers were not compared"),
        (r#"{"id": ID, "seat": "standing"}"#, "--seat-field none", 0, "No oversell"),
        (r#"{"id": ID, "karten": [{"platz": SEAT}]}"#, "--seat-field karten[0].platz", 1, "sold 4 times"),
        (SALE, "--seat-field chair", 2, "does not match exactly one"),
        (r#"{"event": {"id": 1}, "order": {"id": ID}}"#, "--seat-field id", 2, "does not match exactly one"),
    ];
    for_each_at_once(cases, async |(sale, flags, status, words)| {
        expect(sale, &HALF_REPAIRED, flags, status, words).await;
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn row_and_seat_fields_together_identify_a_seat() {
    let sale = r#"{"id": ID, "ticket": {"row": ROW, "seat": SEAT}}"#;
    let both = "--seat-field row,ticket.seat";
    tokio::join!(
        expect(sale, &[1, 2, 3, 1, 2, 3], "", 2, both),
        expect(sale, &[1, 2, 3, 1, 2, 3], both, 0, "sold 6 tickets for 6 seats"),
        expect(sale, &[1, 2, 3, 1, 1, 3], both, 1, "Seat 2, 1 was sold 2 times"),
    );
}
