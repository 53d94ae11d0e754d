//! The shop keeps selling while any one instance is frozen or dead.
//!
//! Each instance is a separate process, and three of them host the lock cluster. Buyers buy all the time
//! ([`buyer`]), while one instance after the other fails and comes back ([`outage`]). At the end, the shop
//! must agree with their receipts ([`checks`]).
//!
//! The test measures no speed. All timeouts of the shop are at least as long as a buyer waits. So a request
//! that stays at a frozen instance gets no answer, on a fast machine as on a slow one.
//!
//! A seed chooses the outages and what the buyers do. It cannot choose the instruction at which a process
//! stops, so a failure may need several runs to appear again. By default, there is a short plan on SQLite,
//! and a full one on PostgreSQL. This runs the full plans of the seeds 1 to 30 on each database:
//!
//! ```sh
//! SEEDS=1..30 cargo test --workspace --test it failed_instance:: -- --include-ignored
//! ```

mod buyer;
mod checks;
mod outage;

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use testkit::TestDb;

use self::buyer::Buyers;
use self::outage::Outage;
use crate::support::deployment::{Programs, Wiring};

/// How long a buyer waits for the answer to one request.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);

const SETTINGS: &[(&str, &str)] = &[
    // No timeout ends a wait before `ANSWER_WITHIN`.
    ("CALL_TIMEOUT_MS", "60000"),
    ("LOCK_WAIT_MS", "60000"),
    ("PURCHASE_BUDGET_MS", "600000"),
    ("ANSWER_WITHIN_MS", "600000"),
    // A forgotten hold must not expire before the test finds it.
    ("HOLD_TTL_MS", "600000"),
    // These only shorten the test.
    ("RECOVERY_STALE_MS", "2000"),
    ("SETTLE_AFTER_MS", "2000"),
];

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buyers_get_tickets_during_each_outage_on_sqlite() {
    let plan = if chosen_seeds().is_some() { Outage::full_plan } else { Outage::short_plan };
    for seed in chosen_seeds().unwrap_or(1..=1) {
        sell_during_outages(seed, plan, testkit::sqlite()).await;
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buyers_get_tickets_during_each_outage_on_postgres() {
    for seed in chosen_seeds().unwrap_or(2..=2) {
        let Some(db) = testkit::postgres().await else { return };
        sell_during_outages(seed, Outage::full_plan, db).await;
    }
}

async fn sell_during_outages(seed: u64, make_plan: fn(&mut StdRng) -> Vec<Outage>, db: TestDb) {
    let mut rng = StdRng::seed_from_u64(seed);
    let plan = make_plan(&mut rng);
    eprintln!("seed {seed}: {plan:?}");

    let mut programs = Programs::start_with(Wiring::Embedded, Some(db), SETTINGS).await;
    let door = programs.door.clone();
    let buyers = Buyers::with_new_events(&door).await;

    // 1. Each buyer gets tickets while the instance is still away.
    let outages = async {
        for outage in plan {
            buyers.some_get_tickets().await;
            let (victim, begun) = (outage.begin(&mut programs).await, Instant::now());
            buyers.each_gets_tickets(&format!("during {outage:?} of seed {seed}")).await;
            eprintln!("seed {seed}: {outage:?} hit {victim:?}; all had tickets after {:?}", begun.elapsed());
            outage.end(&mut programs, victim).await;
        }
        buyers.stop();
    };
    let (receipts, ()) = tokio::join!(buyers.buy_until_stopped(rng.random()), outages);

    // 2. The shop has the tickets and the charges of the receipts, and no others.
    checks::purchases_match(&door, &receipts).await;
    checks::tickets_and_charges_match(&door, &receipts).await;
    buyers.sell_out_the_club().await;

    // 3. The records of the services agree with each other.
    door.assert_shop_passes().await;
    eprintln!("seed {seed}: passed with {} purchases", receipts.len());
}

/// Reads the variable `SEEDS`: one seed, or a range that includes its end.
fn chosen_seeds() -> Option<RangeInclusive<u64>> {
    let text = std::env::var("SEEDS").ok().filter(|text| !text.is_empty())?;
    let (first, last) = text.split_once("..").unwrap_or((&text, &text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last => Some(first..=last),
        _ => panic!("SEEDS is {text}; write it like 7 or 1..30"),
    }
}
