//! Runs whole rounds against a mock shop, which is either correct or has one defect.
//!
//! A round is a burst of simultaneous buyers, followed by a retry storm. In the storm, a *triple* sends one
//! purchase three times, and a *lost reply* buyer repeats its purchase at least once.

mod stepper;
mod toy;

use std::assert_matches;
use std::time::{Duration, Instant};

use buyers::{Plan, Progress, RoundReport, RunId, Shop, StormPlan, Verdict, round};
use ticketing_types::Strategy;
use toy::{Defect, LINE_UP_TIMEOUT, ToyShop};

/// The same as `testkit::DEADLINE`. Only a failing test waits this long.
const DEADLINE: Duration = Duration::from_secs(180);

const SEATS: u32 = 5;
const BUYERS: u32 = 40;
const TRIPLES: u32 = 4;
const LOST_REPLIES: u32 = 3;

fn plan(strategy: Strategy) -> Plan {
    Plan {
        capacity: SEATS,
        buyers: BUYERS,
        storm: Some(StormPlan { triples: TRIPLES, lost_replies: LOST_REPLIES }),
        request_timeout: DEADLINE,
        rest_timeout: DEADLINE,
        ..Plan::new(RunId::named("test"), strategy)
    }
}

async fn run_round(strategy: Strategy, defect: Option<Defect>) -> (RoundReport, Progress) {
    let toy = ToyShop::start(defect).await;
    let shop = Shop::new(&toy.base()).expect("a client");
    let progress = Progress::default();
    let report = round::run(&shop, &plan(strategy), &progress).await.expect("a round");
    (report, progress)
}

#[tokio::test]
async fn a_correct_shop_passes() {
    let (report, progress) = run_round(Strategy::Raft, None).await;

    assert_eq!(report.verdict, Verdict::Pass, "{}", report.reason);
    assert_eq!(report.sold, i64::from(SEATS));
    assert_eq!(report.oversold, 0);
    assert_eq!(report.double_charged, 0);
    assert_eq!(report.outcomes["201"], u64::from(SEATS));
    assert_eq!(report.outcomes["409 sold-out"], u64::from(BUYERS - SEATS));

    let storm = report.storm.expect("a storm");
    assert_eq!(storm.sold, i64::from(TRIPLES + LOST_REPLIES), "one ticket per key: {:?}", storm.outcomes);
    assert_eq!(storm.wrong_duplicates, 0);
    let requests_min = i64::from(TRIPLES * 3 + LOST_REPLIES * 2);
    assert!(storm.requests >= requests_min, "a buyer retries after a lost reply: {}", storm.requests);

    assert_eq!(progress.now().phase, buyers::Phase::Done);
    assert_eq!(progress.now().outcomes, report.outcomes);
}

/// Runs a round, and returns how many buyers connected before its burst.
async fn count_early_connections(buyers: u32) -> usize {
    let toy = ToyShop::start(None).await;
    let shop = Shop::new(&toy.base()).expect("a client");
    let plan = Plan { buyers, ..plan(Strategy::Raft) };
    round::run(&shop, &plan, &Progress::default()).await.expect("a round");
    toy.early_connections()
}

#[tokio::test]
async fn up_to_128_buyers_connect_before_the_burst() {
    for (buyers, expected) in [(40, 40), (150, 128)] {
        let count = testkit::repeat_until("the buyers connect before their timeout", async || {
            let started_at = Instant::now();
            let count = count_early_connections(buyers).await;
            // On a stalled machine a buyer's connection can time out, so such a round is repeated.
            let may_have_given_up = count < expected && started_at.elapsed() >= LINE_UP_TIMEOUT;
            (!may_have_given_up).then_some(count)
        })
        .await;
        assert_eq!(count, expected);
    }
}

#[tokio::test]
async fn a_shop_that_forgets_to_count_oversells() {
    let (report, _) = run_round(Strategy::None, Some(Defect::SellsForever)).await;

    assert_eq!(report.verdict, Verdict::Damage);
    assert_eq!(report.oversold, i64::from(BUYERS - SEATS));
}

#[tokio::test]
async fn a_shop_that_forgets_keys_is_caught_in_the_storm() {
    let (report, _) = run_round(Strategy::Raft, Some(Defect::ForgetsKeys)).await;

    assert_eq!(report.verdict, Verdict::Fail);
    let storm = report.storm.expect("a storm");
    assert!(storm.wrong_duplicates >= i64::from(TRIPLES * 2), "each triple was sold three times: {storm:?}");
}

#[tokio::test]
async fn a_shop_that_loses_a_sale_is_caught_by_asking_again() {
    let (report, _) = run_round(Strategy::Raft, Some(Defect::LosesASale)).await;

    assert_eq!(report.verdict, Verdict::Fail);
    assert_eq!(report.lost_201, 1);
}

#[tokio::test]
async fn an_unavailable_strategy_is_an_error_instead_of_a_verdict() {
    let toy = ToyShop::start(Some(Defect::HasNoSuchStrategy)).await;
    let shop = Shop::new(&toy.base()).expect("a client");

    let error =
        round::run(&shop, &plan(Strategy::Raft), &Progress::default()).await.expect_err("nothing to run");
    assert_matches!(error, buyers::ShopError::StrategyUnavailable { .. }, "{error}");
}

#[tokio::test]
async fn an_oversized_response_ends_a_request_or_an_audit_and_names_the_limit() {
    let shop = Shop::new(&testkit::oversized_server(200).await).expect("a client");
    let plan = plan(Strategy::Raft);
    let assert_names_limit = |error: buyers::ShopError| {
        assert!(error.to_string().ends_with("the response exceeds the limit of 4 MiB"), "{error}");
    };

    assert_names_limit(shop.prepare(&plan).await.expect_err("too large"));
    let (audits, _) = shop.audit_at_rest(&plan.event_ids(), DEADLINE).await;
    assert_names_limit(audits.expect_err("too large"));
}
