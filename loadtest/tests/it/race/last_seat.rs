//! Buyers race for the last seat, however few workers a shop has.

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::worker_shop::{Plan, RACY, Shop, Write};
use crate::for_each_at_once;

/// Checks that a racy shop is detected, and that the same shop with a safe write passes.
async fn check_twins(racy: Plan, safe: Write, flags: &[&str]) {
    let check = async |plan: Plan, status, words| {
        let shop = Shop::start(plan).await;
        let (exit, text) = shop.race(flags, "/".as_ref()).await;
        assert_eq!(exit, status, "{plan:?} {flags:?}\n{text}");
        assert!(text.contains(words), "{plan:?} {flags:?}\n{text}");
        assert_eq!(shop.sold() > plan.seats, status == 1, "{plan:?} {flags:?}\n{text}");
    };
    tokio::join!(
        check(racy, 1, "Oversold"),
        check(
            Plan { write: safe, ..racy },
            0,
            "The last seat was contested once. A short race needs several runs"
        ),
    );
}

#[thorough::only]
#[tokio::test]
async fn a_generated_shop_with_few_workers_passes_only_if_it_is_safe() {
    for_each_at_once(0..if thorough::enabled!() { 8 } else { 2 }, async |seed| {
        let random = &mut SmallRng::seed_from_u64(seed);
        let (workers, seats) = (random.random_range(2..=8), random.random_range(1..=20));
        let flags: &[_] = if random.random_bool(0.5) { &["--twice=0"] } else { &[] };
        let has_named_seats = random.random_bool(0.25);
        check_twins(Plan { workers, seats, has_named_seats, ..RACY }, Write::Atomic, flags).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn all_shops_with_few_workers_pass_only_if_they_are_safe() {
    let sizes = (2..=8).flat_map(|workers| (1..=20).map(move |seats| Plan { workers, seats, ..RACY }));
    for_each_at_once(sizes, async |plan| {
        check_twins(plan, Write::Atomic, &[]).await;
        check_twins(plan, Write::Optimistic, &["--twice=0"]).await;
        check_twins(Plan { has_named_seats: true, ..plan }, Write::Atomic, &["--twice=0"]).await;
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_race_is_found_even_if_the_free_seats_divide_evenly_among_the_workers() {
    // After the first buyer, three workers would sell the other three seats in one turn.
    let queue = Plan { has_queue: true, ..RACY };
    tokio::join!(
        check_twins(RACY, Write::Optimistic, &["--twice=0"]),
        check_twins(queue, Write::Atomic, &["--twice=0", "--count=SHOP/count", "--count-wait=1"]),
    );
}

#[tokio::test]
async fn a_lost_update_is_found_although_the_last_seat_is_safe() {
    for_each_at_once([(3, &["--twice=0"][..]), (3, &[]), (4, &[]), (5, &[])], async |(seats, flags)| {
        let shop = Shop::start(Plan { seats, write: Write::LosesUpdates, ..RACY }).await;
        let (exit, text) = shop.race(flags, "/".as_ref()).await;
        assert_eq!(exit, 1, "{text}");
        assert!(text.contains("Oversold"), "{text}");
        assert!(shop.sold() > seats, "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_shop_with_other_seats_than_the_flag_says_does_not_pass() {
    let cases =
        [("--seats=3", 1, "sold 4 tickets for 3 seats"), ("--seats=6", 2, "only 4 tickets for 6 seats")];
    for_each_at_once(cases, async |(seats, status, words)| {
        let shop = Shop::start(Plan { write: Write::Atomic, ..RACY }).await;
        let (exit, text) = shop.race(&["--twice=0", seats], "/".as_ref()).await;
        assert_eq!(exit, status, "{text}");
        assert!(text.contains(words), "{text}");
    })
    .await;
}
