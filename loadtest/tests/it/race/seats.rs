//! `loadtest race` detects a seat that was given to two buyers. These shops sell the right number of tickets,
//! and most name a seat in each sale.

use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::routing::{get, post};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::{exit, for_each_concurrent, has_phrase, loadtest};

/// Seat numbers from a shop that decrements its stock safely, but first computes the seat as `count(*) + 1`.
const DUPLICATE_SEATS: [u8; 10] = [1, 2, 2, 2, 2, 3, 4, 6, 5, 10];
const DISTINCT_SEATS: [u8; 10] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
/// The usual template for a sale's response body.
const SALE: &str = r#"{"id": ID, "row": "A", "seat": SEAT, "quantity": 1, "price": 49}"#;
const COUNT: &str = "--count SHOP/count --count-wait 0";
const ROUNDS: &str = "--rounds 2 --reset SHOP/reset";

/// The keys of the purchases that have a ticket.
type Sold = State<Arc<Mutex<Vec<HeaderValue>>>>;

/// Runs `loadtest race` against a shop that sells `seats` in this order, and checks the exit status and a
/// message. The shop fills in `ID`, `SEAT` and `ROW` in the `sale` template, with three seats per row. In
/// `flags`, `SHOP` stands for its address.
async fn assert_race(sale: &'static str, seats: &[u8], flags: &str, expected_status: i32, message: &str) {
    let hall = seats.to_vec();
    let buy = async move |sold: Sold, headers: HeaderMap, _body: String| {
        let mut sold = sold.lock().unwrap();
        let key = &headers["idempotency-key"];
        if !sold.contains(key) && sold.len() < hall.len() {
            sold.push(key.clone());
        }
        let Some(index) = sold.iter().position(|other| other == key) else {
            return (StatusCode::CONFLICT, r#"{"error": "sold out", "seat": 0}"#.to_owned());
        };
        let body = sale.replace("ID", &(100 + index).to_string()).replace("SEAT", &hall[index].to_string());
        (StatusCode::CREATED, body.replace("ROW", &(1 + index / 3).to_string()))
    };
    let routes = axum::Router::new()
        .route("/buy", post(buy))
        .route("/count", get(async |sold: Sold| sold.lock().unwrap().len().to_string()))
        .route("/reset", post(async |sold: Sold| sold.lock().unwrap().clear()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, routes.with_state(Arc::default())).into_future());

    let args = format!("race SHOP/buy --seats {} --buyers {} {flags}", seats.len(), seats.len() + 3);
    let (status, output) = loadtest(args.replace("SHOP", &origin).trim(), "/".as_ref()).await;
    assert_eq!(status, Some(expected_status), "{sale} {seats:?} {flags}\n{output}");
    assert!(has_phrase(&output, message), "{sale} {seats:?} {flags}\n{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn one_seat_for_several_buyers_is_unknown_until_its_field_is_named_and_the_safe_twin_passes() {
    for_each_concurrent(["", COUNT, ROUNDS], async |flags| {
        let field_flag = format!("--seat-field seat {flags}");
        assert_race(
            SALE,
            &DUPLICATE_SEATS,
            flags,
            exit::UNKNOWN,
            r#"4 buyers got the same seat: "seat" is 2"#,
        )
        .await;
        if flags.is_empty() || testkit::is_thorough() {
            assert_race(SALE, &DUPLICATE_SEATS, &field_flag, exit::VIOLATION, "Seat 2 was sold 4 times")
                .await;
            assert_race(SALE, &DISTINCT_SEATS, flags, exit::OK, "No oversell").await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_hall_passes_only_if_its_seats_differ() {
    // (response template, the `--seat-field` that identifies its seat)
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
    let seeds = 0..if testkit::is_thorough() { 12 } else { 2 };
    for_each_concurrent(seeds.zip(sales), async |(seed, (sale, field))| {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let mut seats: Vec<u8> = (11..rng.random_range(14..=18)).collect();
        let field_flag = format!("--seat-field {field}");
        assert_race(
            sale,
            &seats,
            if seed % 2 == 0 { "" } else { &field_flag },
            exit::OK,
            "No two buyers got the same",
        )
        .await;

        // Give seat 11 to two buyers.
        seats[1] = seats[0];
        seats.shuffle(rng);
        // "If" begins the next sentence, which shows that the suggested flag ends there.
        assert_race(sale, &seats, "", exit::UNKNOWN, &format!("add {field_flag} If")).await;
        assert_race(sale, &seats, &field_flag, exit::VIOLATION, "11 was sold 2 times").await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn only_the_fields_of_a_seat_are_compared() {
    let no_seat = r#"{"id": ID, "seats": 1, "price_per_seat": 9, "seat_type": "A", "seat": null,
        "hall": {"seats": [{"id": 1}, {"id": 2}]}}"#;
    // (response template, flags, exit status, message)
    let cases = [
        (no_seat, "", exit::OK, "Seat numbers were not compared"),
        (r#"{"id": ID, "seat": "standing"}"#, "--seat-field none", exit::OK, "No oversell"),
        (
            r#"{"id": ID, "karten": [{"platz": SEAT}]}"#,
            "--seat-field karten[0].platz",
            exit::VIOLATION,
            "sold 4 times",
        ),
        (SALE, "--seat-field chair", exit::UNKNOWN, "does not match exactly one"),
        (
            r#"{"event": {"id": 1}, "order": {"id": ID}}"#,
            "--seat-field id",
            exit::UNKNOWN,
            "does not match exactly one",
        ),
    ];

    for_each_concurrent(cases, async |(sale, flags, status, message)| {
        assert_race(sale, &DUPLICATE_SEATS, flags, status, message).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn row_and_seat_fields_together_identify_a_seat() {
    let sale = r#"{"id": ID, "ticket": {"row": ROW, "seat": SEAT}}"#;
    let both_fields = "--seat-field row,ticket.seat";
    tokio::join!(
        assert_race(sale, &[1, 2, 3, 1, 2, 3], "", exit::UNKNOWN, both_fields),
        assert_race(sale, &[1, 2, 3, 1, 2, 3], both_fields, exit::OK, "sold 6 tickets for 6 seats"),
        assert_race(sale, &[1, 2, 3, 1, 1, 3], both_fields, exit::VIOLATION, "Seat 2, 1 was sold 2 times"),
    );
}
