//! With `{seat}` and the default number of buyers, several seats are contested.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use super::shop::{CORRECT, Ids, Keys, Shop, ShopSpec};
use super::verdicts::{generate, race, seeds_or};
use super::worker_shop::{self, Plan, RACY, Write};
use crate::{for_each_at_once, loadtest};

#[tokio::test]
async fn a_race_is_found_although_the_last_seat_is_safe() {
    for_each_at_once([(Write::GuardsLastSeat, 1), (Write::Atomic, 0)], async |(write, expected)| {
        let plan = Plan { seats: 12, workers: 20, has_named_seats: true, write, ..RACY };
        let (status, text) = worker_shop::Shop::start(plan).await.race(&[], "/".as_ref()).await;
        assert_eq!(status, expected, "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn contested_seats_need_no_extra_buyer_accounts() {
    let shop = Shop::start(ShopSpec { seats: 12, extra_buyers: 20, has_named_seats: true, ..CORRECT }).await;
    let (status, text) = loadtest(&format!("race {}", shop.flags()), "/".as_ref()).await;
    assert_eq!(status, Some(0), "{text}");
    let requests = shop.requests.lock().unwrap();
    let buyers: HashSet<_> = requests.iter().map(|request| request.buyer).collect();
    assert_eq!(buyers, (1..=5 + 32 + 12 + 1).collect(), "--twice + --buyers + --seats + 1");
    let choices: HashSet<_> = requests.iter().map(|request| (request.buyer, request.seat)).collect();
    assert_eq!(choices.len(), buyers.len(), "each buyer requests one seat");
}

#[thorough::only]
#[tokio::test]
async fn a_generated_shop_keeps_its_verdict_when_more_seats_are_contested() {
    for_each_at_once(seeds_or("0..16"), async |seed| {
        let mut few = ShopSpec { seats: 7, has_named_seats: true, keys: Keys::Replays, ..generate(seed) };
        // After an ambiguous duplicate, the mock miscounts the final burst's buyers, so it could not force
        // its race.
        if matches!(few.ids, Ids::OnlyTheBuyer | Ids::Nothing | Ids::SeatsLeft) {
            few.ids = Ids::Plain;
        }
        let has_count = seed % 2 == 0;
        let (expected, _) = race(few, has_count).await;
        let (status, text) = race(ShopSpec { extra_buyers: 20, ..few }, has_count).await;
        assert_eq!(status, expected, "seed {seed}: {few:?}\n{text}");
    })
    .await;
}

#[tokio::test]
async fn seat_taken_with_status_200_is_not_mistaken_for_a_sale() {
    for_each_at_once(["", " --refused-text full"], async |flags| {
        let sold = Arc::new(Mutex::new(HashSet::new()));
        let buy = async move |seat: String| {
            let mut sold = sold.lock().unwrap();
            match sold.len() {
                6 => "The venue is full".to_owned(),
                count if sold.insert(seat) => format!("Thanks, ticket {}", 100 + count),
                _ => "Choose another seat".to_owned(),
            }
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(buy)).into_future());
        let words = format!("race {address}/buy --seats 6 --twice 0 -d seat={{seat}}{flags}");
        let (status, text) = loadtest(&words, "/".as_ref()).await;
        assert_eq!(status, Some(0), "{text}");
    })
    .await;
}
