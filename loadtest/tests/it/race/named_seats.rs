//! `loadtest race` with named seats: each buyer requests one seat through the `{seat}` placeholder. With the
//! default number of buyers, several seats are contested.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use super::shop::{CORRECT, Ids, Keys, Shop, ShopSpec};
use super::verdicts::{Evidence, generate_spec, race, seeds_or};
use super::worker_shop::{self, Plan, RACY, Write};
use crate::{exit, for_each_concurrent, loadtest};

#[tokio::test]
async fn a_race_is_found_although_the_last_seat_is_safe() {
    let cases = [(Write::GuardsLastSeat, exit::VIOLATION), (Write::Atomic, exit::OK)];
    for_each_concurrent(cases, async |(write, expected_status)| {
        let plan = Plan { seats: 12, workers: 20, has_named_seats: true, write, ..RACY };
        let (status, output) = worker_shop::Shop::start(plan).await.race(&[], "/".as_ref()).await;
        assert_eq!(status, expected_status, "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn contested_seats_need_no_extra_buyer_accounts() {
    let shop = Shop::start(ShopSpec { seats: 12, extra_buyers: 20, has_named_seats: true, ..CORRECT }).await;
    let (status, output) = loadtest(&format!("race {}", shop.flags()), "/".as_ref()).await;
    assert_eq!(status, Some(exit::OK), "{output}");

    let requests = shop.requests.lock().unwrap();
    let buyers: HashSet<_> = requests.iter().map(|request| request.buyer).collect();
    assert_eq!(buyers, (1..=5 + 32 + 12 + 1).collect(), "--twice + --buyers + --seats + 1");

    let choices: HashSet<_> = requests.iter().map(|request| (request.buyer, request.seat)).collect();
    assert_eq!(choices.len(), buyers.len(), "each buyer requests one seat");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_shop_keeps_its_verdict_when_more_seats_are_contested() {
    for_each_concurrent(seeds_or("0..16"), async |seed| {
        let mut spec =
            ShopSpec { seats: 7, has_named_seats: true, keys: Keys::Replays, ..generate_spec(seed) };
        // After an ambiguous duplicate, the mock miscounts the final burst's buyers, so it could not force
        // its race.
        if matches!(spec.ids, Ids::OnlyTheBuyer | Ids::Nothing | Ids::SeatsLeft) {
            spec.ids = Ids::Plain;
        }
        let evidence = if seed % 2 == 0 { Evidence::Count } else { Evidence::Responses };
        let (status_with_few_buyers, _) = race(spec, evidence).await;
        let (status, output) = race(ShopSpec { extra_buyers: 20, ..spec }, evidence).await;

        assert_eq!(status, status_with_few_buyers, "seed {seed}: {spec:?}\n{output}");
    })
    .await;
}

#[tokio::test]
async fn seat_taken_with_status_200_is_not_mistaken_for_a_sale() {
    for_each_concurrent(["", " --refused-text full"], async |flags| {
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
        let args = format!("race {address}/buy --seats 6 --twice 0 -d seat={{seat}}{flags}");
        let (status, output) = loadtest(&args, "/".as_ref()).await;

        assert_eq!(status, Some(exit::OK), "{output}");
    })
    .await;
}
