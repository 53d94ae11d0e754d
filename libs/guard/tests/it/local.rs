//! Strategies that need no server, and errors for those whose server is missing.

use std::time::Duration;

use guard::{ClientConfig, GuardError, Guards, WriteRule};
use ticketing_types::Strategy;

const WAIT: Duration = Duration::from_millis(50);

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
        let second = guards.enter(strategy, &names(), WAIT).await.expect("free for two");
        assert_eq!((first.rule, second.rule), (rule, rule));
    }
}

#[tokio::test]
async fn a_process_mutex_does_not_exclude_another_instance() {
    let (one, two) = (Guards::new(ClientConfig::default()), Guards::new(ClientConfig::default()));
    let held = one.enter(Strategy::Process, &names(), WAIT).await.expect("free");
    assert_eq!(held.rule, WriteRule::Plain);

    let again = one.enter(Strategy::Process, &names(), WAIT).await;
    assert_eq!(again.map(|_| ()), Err(GuardError::WaitTimeout));
    assert!(
        two.enter(Strategy::Process, &names(), WAIT).await.is_ok(),
        "which is why two instances oversell"
    );

    drop(held);
    assert!(one.enter(Strategy::Process, &names(), WAIT).await.is_ok());
}

#[tokio::test]
async fn a_strategy_whose_server_is_not_configured_says_so() {
    let guards = Guards::new(ClientConfig::default());
    for &strategy in Strategy::ALL {
        let refused = guards.enter(strategy, &names(), WAIT).await.err();
        let expected = strategy.server().map(|_| "strategy-unavailable");
        assert_eq!(refused.map(|error| error.answer().0), expected, "{strategy}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_cluster_is_reported_in_bounded_time() {
    let nowhere = format!("http://127.0.0.1:{}", testkit::free_ports(1)[0]);
    let guards = Guards::new(ClientConfig::new([nowhere]));
    let names = names();
    let entering = guards.enter(Strategy::Raft, &names, Duration::ZERO);
    let entered = tokio::time::timeout(Duration::from_secs(20), entering).await.expect("bounded");
    assert_eq!(entered.map(|_| ()).expect_err("no node runs there").answer().0, "lock-unavailable");
}
