//! Strategies that need no server, and errors for those whose server is missing.

use std::time::Duration;

use guard::{ClientConfig, GuardError, Guards, WriteRule};
use ticketing_types::Strategy;

const WAIT: Duration = Duration::from_millis(50);

/// Returns the problem type with which a service reports `error`.
fn slug(error: GuardError) -> &'static str {
    let (slug, _, _) = error.response_parts();
    slug
}

fn names() -> Vec<String> {
    vec!["event/1".to_owned()]
}

#[tokio::test]
async fn strategies_without_a_lock_let_everybody_in_and_differ_in_the_write_only() {
    let guards = Guards::new(ClientConfig::default());
    for (strategy, rule) in [
        (Strategy::None, WriteRule::Plain),
        (Strategy::Atomic, WriteRule::Conditional),
        (Strategy::Optimistic, WriteRule::CompareVersion),
    ] {
        let first = guards.enter(strategy, &names(), WAIT).await.expect("free");
        let second = guards.enter(strategy, &names(), WAIT).await.expect("a second request enters too");
        assert_eq!(first.rule, rule, "{strategy}");
        assert_eq!(second.rule, rule, "{strategy}");
    }
}

#[tokio::test]
async fn a_process_mutex_does_not_exclude_another_instance() {
    let instance_1 = Guards::new(ClientConfig::default());
    let instance_2 = Guards::new(ClientConfig::default());
    let held = instance_1.enter(Strategy::Process, &names(), WAIT).await.expect("free");
    assert_eq!(held.rule, WriteRule::Plain);

    let same_instance = instance_1.enter(Strategy::Process, &names(), WAIT).await;
    assert_eq!(same_instance.map(|_| ()), Err(GuardError::WaitTimeout));
    // Each instance has its own mutex, which is why two instances oversell.
    let other_instance = instance_2.enter(Strategy::Process, &names(), WAIT).await;
    assert_eq!(other_instance.map(|_| ()), Ok(()));

    drop(held);
    assert!(instance_1.enter(Strategy::Process, &names(), WAIT).await.is_ok());
}

#[tokio::test]
async fn a_strategy_whose_server_is_not_configured_says_so() {
    let guards = Guards::new(ClientConfig::default());
    for &strategy in Strategy::ALL {
        let error = guards.enter(strategy, &names(), WAIT).await.err();
        let expected = strategy.server().map(|_| "strategy-unavailable");
        assert_eq!(error.map(slug), expected, "{strategy}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_cluster_is_reported_in_bounded_time() {
    let unreachable_url = format!("http://127.0.0.1:{}", testkit::free_ports(1)[0]);
    let guards = Guards::new(ClientConfig::new([unreachable_url]));
    let names = names();

    let entering = guards.enter(Strategy::Raft, &names, Duration::ZERO);
    let entered =
        tokio::time::timeout(Duration::from_secs(20), entering).await.expect("the lock attempt ends in time");
    let error = entered.expect_err("no member runs there");
    assert_eq!(slug(error), "lock-unavailable");
}
