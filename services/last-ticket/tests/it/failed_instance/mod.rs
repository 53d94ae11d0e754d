//! The shop keeps selling while any one instance of checkout, inventory or billing is frozen or dead.
//!
//! Each instance is a separate process, and three of them host the lock cluster. Buyers buy continuously
//! ([`buyer`]) while instances fail and recover one at a time ([`outage`]). At the end, the shop must agree
//! with the buyers' receipts ([`checks`]).
//!
//! The test does not depend on speed: the shop's timeouts are at least as long as a buyer's. So a request
//! stuck at a frozen instance gets no response, on fast and slow machines alike.
//!
//! A seed determines the outages and the buyers' actions, but not the instruction at which a process stops,
//! so reproducing a failure may take several runs. The default is a short plan on SQLite and a full one on
//! PostgreSQL. To run full plans for seeds 1 to 30 on both:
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
use crate::support::deployment::{Deployment, Topology};

/// How long a buyer waits for one response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The environment variables of all instances.
const SETTINGS: &[(&str, &str)] = &[
    // No timeout ends a wait before `REQUEST_TIMEOUT`.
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn buyers_get_tickets_during_each_outage_on_sqlite() {
    let plan = if seeds_from_env().is_some() { Outage::full_plan } else { Outage::short_plan };
    for seed in seeds_from_env().unwrap_or(1..=1) {
        sell_during_outages(seed, plan, testkit::sqlite()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn buyers_get_tickets_during_each_outage_on_postgres() {
    for seed in seeds_from_env().unwrap_or(2..=2) {
        let Some(db) = testkit::postgres().await else { return };
        sell_during_outages(seed, Outage::full_plan, db).await;
    }
}

async fn sell_during_outages(seed: u64, make_plan: fn(&mut StdRng) -> Vec<Outage>, db: TestDb) {
    let mut rng = StdRng::seed_from_u64(seed);
    let plan = make_plan(&mut rng);
    eprintln!("seed {seed}: {plan:?}");

    let mut deployment = Deployment::start_with(Topology::Embedded, Some(db), SETTINGS).await;
    let api = deployment.api.clone();
    let buyers = Buyers::with_new_events(&api).await;

    // 1. Each buyer gets tickets while the instance is down.
    let outages = async {
        for outage in plan {
            buyers.wait_for_sales().await;
            let victim = outage.begin(&mut deployment).await;
            let start = Instant::now();
            buyers.wait_for_each_buyer(&format!("during {outage:?} of seed {seed}")).await;
            eprintln!("seed {seed}: {outage:?} hit {victim:?}; all had tickets after {:?}", start.elapsed());
            outage.end(&mut deployment, victim).await;
        }
        buyers.stop();
    };
    let (receipts, ()) = tokio::join!(buyers.buy_until_stopped(rng.random()), outages);

    // 2. The shop's tickets and charges match the receipts exactly.
    checks::assert_purchases_match(&api, &receipts).await;
    checks::assert_tickets_and_charges_match(&api, &receipts).await;
    buyers.sell_out_the_club().await;

    // 3. The records of the services agree with each other.
    api.assert_shop_passes().await;
    eprintln!("seed {seed}: passed with {} purchases", receipts.len());
}

/// Reads the variable `SEEDS`: one seed, or a range that includes its end.
fn seeds_from_env() -> Option<RangeInclusive<u64>> {
    let text = std::env::var("SEEDS").ok().filter(|text| !text.is_empty())?;
    let (first, last) = text.split_once("..").unwrap_or((&text, &text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last => Some(first..=last),
        _ => panic!("SEEDS is {text}; write it like 7 or 1..30"),
    }
}
