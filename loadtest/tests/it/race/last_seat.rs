//! `loadtest race` makes buyers compete for the last seat, however few workers a shop has.

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::worker_shop::{Plan, RACY, Shop, Write};
use crate::{exit, for_each_concurrent};

/// Checks that a racy shop is detected, and that the same shop with a safe write passes.
async fn check_racy_and_safe(racy: Plan, safe: Write, flags: &[&str]) {
    let check = async |plan: Plan, expected_status, message| {
        let shop = Shop::start(plan).await;
        let (status, output) = shop.race(flags, "/".as_ref()).await;
        assert_eq!(status, expected_status, "{plan:?} {flags:?}\n{output}");
        assert!(output.contains(message), "{plan:?} {flags:?}\n{output}");
        assert_eq!(
            shop.sold() > plan.seats,
            expected_status == exit::VIOLATION,
            "{plan:?} {flags:?}\n{output}"
        );
    };

    let pass_message = "The last seat was contested once. A short race needs several rounds";
    tokio::join!(
        check(racy, exit::VIOLATION, "Oversold"),
        check(Plan { write: safe, ..racy }, exit::OK, pass_message)
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_shop_with_few_workers_passes_only_if_it_is_safe() {
    let seed_count = if testkit::is_thorough() { 8 } else { 2 };
    for_each_concurrent(0..seed_count, async |seed| {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let workers = rng.random_range(2..=8);
        let seats = rng.random_range(1..=20);
        let flags: &[_] = if rng.random_bool(0.5) { &["--twice=0"] } else { &[] };
        let has_named_seats = rng.random_bool(0.25);
        check_racy_and_safe(Plan { workers, seats, has_named_seats, ..RACY }, Write::Atomic, flags).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn exhaustive_shops_with_few_workers_pass_only_if_they_are_safe() {
    let sizes = (2..=8).flat_map(|workers| (1..=20).map(move |seats| Plan { workers, seats, ..RACY }));
    for_each_concurrent(sizes, async |plan| {
        check_racy_and_safe(plan, Write::Atomic, &[]).await;
        check_racy_and_safe(plan, Write::Optimistic, &["--twice=0"]).await;
        check_racy_and_safe(Plan { has_named_seats: true, ..plan }, Write::Atomic, &["--twice=0"]).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_race_is_found_even_if_the_free_seats_divide_evenly_among_the_workers() {
    // After the first buyer, three workers would sell the other three seats at once, without overselling.
    let queue = Plan { has_queue: true, ..RACY };
    tokio::join!(
        check_racy_and_safe(RACY, Write::Optimistic, &["--twice=0"]),
        check_racy_and_safe(queue, Write::Atomic, &["--twice=0", "--count=SHOP/count", "--count-wait=1"]),
    );
}

#[tokio::test]
async fn a_lost_update_is_found_although_the_last_seat_is_safe() {
    let cases: [(usize, &[&str]); 4] = [(3, &["--twice=0"]), (3, &[]), (4, &[]), (5, &[])];
    for_each_concurrent(cases, async |(seats, flags)| {
        let shop = Shop::start(Plan { seats, write: Write::LosesUpdates, ..RACY }).await;
        let (status, output) = shop.race(flags, "/".as_ref()).await;
        assert_eq!(status, exit::VIOLATION, "{output}");
        assert!(output.contains("Oversold"), "{output}");
        assert!(shop.sold() > seats, "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_with_other_seats_than_the_flag_says_does_not_pass() {
    // The shop has 4 seats.
    let cases = [
        ("--seats=3", exit::VIOLATION, "sold 4 tickets for 3 seats"),
        ("--seats=6", exit::UNKNOWN, "only 4 tickets for 6 seats"),
    ];

    for_each_concurrent(cases, async |(seats, expected_status, message)| {
        let shop = Shop::start(Plan { write: Write::Atomic, ..RACY }).await;
        let (status, output) = shop.race(&["--twice=0", seats], "/".as_ref()).await;
        assert_eq!(status, expected_status, "{output}");
        assert!(output.contains(message), "{output}");
    })
    .await;
}
