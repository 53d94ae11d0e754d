//! Strategies that use the lock cluster, tested with a real member and usually two competing instances.

use std::time::Duration;

use guard::{ClientConfig, GuardError, Guards, WriteRule, fence};
use kit_text::Secret;
use service_db::Db;
use service_kit::metrics::Metrics;
use testkit::{DEADLINE, LockCluster, eventually};
use ticketing_types::{ChargeStrategy, Strategy};

/// The wait timeout for a request that is expected to time out.
const SHORT_WAIT: Duration = Duration::from_millis(100);
/// The wait timeout for a lock that must be granted. Shorter than [`TTL`].
const LONG_WAIT: Duration = Duration::from_secs(30);
/// Longer than any test. The test of an expiring session sets its own TTL.
const TTL: Duration = Duration::from_secs(120);

/// Returns the guards for one instance, with its own session.
fn new_instance(cluster: &LockCluster, label: &str) -> Guards {
    new_instance_with_token(cluster, label, None)
}

fn new_instance_with_token(cluster: &LockCluster, label: &str, token: Option<&str>) -> Guards {
    Guards::new(ClientConfig {
        ttl: TTL,
        label: label.to_owned(),
        token: token.map(str::to_owned),
        ..ClientConfig::new(cluster.urls())
    })
}

fn event_lock(number: u32) -> String {
    format!("event/{number}")
}

fn both_locks() -> Vec<String> {
    vec![event_lock(1), event_lock(2)]
}

/// Returns the value on the first line of the metrics that contains all `fragments`.
fn metric_value(metrics: &Metrics, fragments: &[&str]) -> Option<f64> {
    let text = metrics.encode();
    let line = text.lines().find(|line| fragments.iter().all(|fragment| line.contains(fragment)))?;
    line.rsplit(' ').next()?.parse().ok()
}

fn fencing_token(rule: WriteRule) -> u64 {
    match rule {
        WriteRule::Fenced(token) => token,
        other => panic!("{other:?} has no token"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_excludes_others_and_the_next_holder_gets_a_higher_token() {
    let cluster = LockCluster::start(1).await;
    let instance_1 = new_instance(&cluster, "one");
    let instance_2 = new_instance(&cluster, "two");

    let first = instance_1.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("free");
    for strategy in [Strategy::Raft, Strategy::RaftUnfenced] {
        let result = instance_2.enter(strategy, &[event_lock(1)], SHORT_WAIT).await;
        assert_eq!(
            result.map(|_| ()),
            Err(GuardError::WaitTimeout),
            "{strategy} must use the same lock names"
        );
    }
    let first_token = fencing_token(first.rule);
    drop(first);

    let second =
        instance_2.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("the released locks");
    assert!(fencing_token(second.rule) > first_token);
    drop(second);

    let third =
        instance_1.enter(Strategy::RaftUnfenced, &both_locks(), LONG_WAIT).await.expect("the released locks");
    assert_eq!(third.rule, WriteRule::Plain);
    drop(third);

    instance_1.close().await;
    instance_2.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_holder_loses_its_lock_to_one_with_a_higher_token() {
    let cluster = LockCluster::start(1).await;
    // Short, so that the paused session expires soon, but long enough that the session of `later` survives a
    // two-second stall of the test machine.
    let instance_1 =
        Guards::new(ClientConfig { ttl: Duration::from_secs(4), ..ClientConfig::new(cluster.urls()) });
    let instance_2 = new_instance(&cluster, "two");

    let paused = instance_1.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("free");
    let pause = paused.pause_keep_alive();
    let later = instance_1.enter(Strategy::Raft, &[event_lock(3)], LONG_WAIT).await.expect("free");

    // Instance 2 gets the locks once the paused holder's session expires.
    let successor = instance_2
        .enter(Strategy::Raft, &both_locks(), LONG_WAIT)
        .await
        .expect("the paused holder's session has expired");
    assert!(fencing_token(paused.rule) < fencing_token(successor.rule));
    assert!(!later.is_lost(), "a later request of the same instance is not paused");
    drop((later, pause));
    drop(paused);

    // The stale holder's release must not free the new holder's lock.
    assert!(instance_1.enter(Strategy::Raft, &both_locks(), SHORT_WAIT).await.is_err());
    drop(successor);
    assert!(
        instance_1.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.is_ok(),
        "instance 1 gets the locks with a new session"
    );

    instance_1.close().await;
    instance_2.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_wait_leaves_the_queue() {
    let cluster = LockCluster::start(1).await;
    let instance_1 = new_instance(&cluster, "one");
    let instance_2 = new_instance(&cluster, "two");

    let held = instance_1.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("free");
    let names = both_locks();
    let waiting = instance_2.enter(Strategy::Raft, &names, LONG_WAIT);
    assert!(tokio::time::timeout(SHORT_WAIT, waiting).await.is_err(), "the wait is cancelled");

    drop(held);
    // If the cancelled request got the lock, this would time out, because that session is kept alive.
    assert!(instance_1.enter(Strategy::Raft, &names, LONG_WAIT).await.is_ok());

    instance_1.close().await;
    instance_2.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_show_how_long_a_lock_was_waited_for_and_held_and_its_release() {
    let cluster = LockCluster::start(1).await;
    let guards = new_instance(&cluster, "one");
    let metrics = Metrics::new("inventory", "inventory-1");
    guards.register(&metrics);

    let first = guards.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("free");
    let names = both_locks();
    let (second, ()) = tokio::join!(guards.enter(Strategy::Raft, &names, LONG_WAIT), async {
        tokio::time::sleep(SHORT_WAIT).await;
        drop(first);
    });
    drop(second);

    let seconds = |phase: &str| {
        metric_value(&metrics, &["critical_section_seconds_total{", "strategy=\"raft\"", phase])
    };
    eventually(DEADLINE, "the release to be counted", async || seconds("releasing")).await;
    assert_eq!(metric_value(&metrics, &["critical_sections_total{", "strategy=\"raft\""]), Some(2.0));
    assert!(seconds("waiting") >= Some(SHORT_WAIT.as_secs_f64()), "{}", metrics.encode());
    assert!(seconds("holding") >= Some(SHORT_WAIT.as_secs_f64()), "{}", metrics.encode());

    guards.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_released_before_the_write_is_free_during_the_write() {
    let cluster = LockCluster::start(1).await;
    let instance_1 = new_instance(&cluster, "one");
    let instance_2 = new_instance(&cluster, "two");

    let mut early = instance_1.enter(Strategy::RaftEarly, &both_locks(), LONG_WAIT).await.expect("free");
    assert!(instance_2.enter(Strategy::RaftEarly, &both_locks(), SHORT_WAIT).await.is_err());

    early.before_write();
    assert!(
        instance_2.enter(Strategy::RaftEarly, &both_locks(), LONG_WAIT).await.is_ok(),
        "the early release lets both instances into the critical section"
    );

    instance_1.close().await;
    instance_2.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_lock_for_the_whole_shop_makes_buyers_of_different_events_wait() {
    let cluster = LockCluster::start(1).await;
    let instance_1 = new_instance(&cluster, "one");
    let instance_2 = new_instance(&cluster, "two");

    let held = instance_1.enter(Strategy::RaftGlobal, &[event_lock(1)], LONG_WAIT).await.expect("free");
    assert!(instance_2.enter(Strategy::RaftGlobal, &[event_lock(2)], SHORT_WAIT).await.is_err());
    assert!(instance_2.enter(Strategy::Raft, &[event_lock(2)], LONG_WAIT).await.is_ok());

    drop(held);

    instance_1.close().await;
    instance_2.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_right_client_token_is_accepted_and_the_error_names_the_variable() {
    let cluster =
        LockCluster::start_with(1, |node| node.client_token = Secret::new("what clients say")).await;

    for token in [None, Some("a guess")] {
        let unauthorized = new_instance_with_token(&cluster, "stranger", token);
        for strategy in [Strategy::Raft, Strategy::RaftUnfenced] {
            let error =
                unauthorized.enter(strategy, &both_locks(), LONG_WAIT).await.expect_err("a wrong token");
            assert_eq!(error, GuardError::TokenRejected, "{strategy}");
            assert!(error.to_string().contains("LOCK_CLIENT_TOKEN"), "{error}");
            let (slug, _, _) = error.response_parts();
            assert_eq!(slug, "lock-unavailable");
        }
        let result = unauthorized.enter(Strategy::Atomic, &both_locks(), SHORT_WAIT).await;
        assert!(result.is_ok(), "without the cluster no token is needed");
        unauthorized.close().await;
    }

    let authorized = new_instance_with_token(&cluster, "known", Some("what clients say"));
    let entry = authorized.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("free");
    drop(entry);
    authorized.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_charge_lock_is_never_handed_off() {
    let cluster = LockCluster::start(1).await;
    let guards = new_instance(&cluster, "one").with_handoff(LONG_WAIT);

    // The holder yields, so the other request is queued before the release. A handoff would repeat the token.
    let enter = async || {
        let entry = guards.enter_charge(ChargeStrategy::Raft, "payment/1".to_owned(), LONG_WAIT).await;
        tokio::task::yield_now().await;
        fencing_token(entry.expect("the lock").rule)
    };

    let (first, second) = tokio::join!(enter(), enter());
    assert!(first < second, "{first}, {second}");

    guards.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_lock_wait_is_not_mistaken_for_quorum_loss() {
    let cluster = LockCluster::start(1).await;
    let instance_1 = new_instance(&cluster, "one");
    let instance_2 = new_instance(&cluster, "two");

    let held = instance_1.enter(Strategy::Raft, &both_locks(), LONG_WAIT).await.expect("free");

    // The wait is longer than the 4 seconds after which a silent cluster counts as unavailable.
    let result = instance_2.enter(Strategy::Raft, &both_locks(), Duration::from_secs(5)).await;
    assert_eq!(result.map(|_| ()), Err(GuardError::WaitTimeout));

    drop(held);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkout_and_billing_allow_a_batching_delay() {
    let cluster = LockCluster::start(1).await;
    let metrics = Metrics::new("billing", "billing-1");
    let mut args: guard::ChargeArgs = service_kit::args::defaults();
    args.cluster.lock_urls = cluster.urls();
    let guards = args.guards("billing-1");
    guards.register(&metrics);
    drop(guards.enter_charge(ChargeStrategy::Raft, "payment/1".to_owned(), LONG_WAIT).await.expect("free"));

    // The cluster delays the release of an uncontended lock by 20 ms.
    let read_metric = async || metric_value(&metrics, &["\"releasing\""]);
    let release_seconds = eventually(DEADLINE, "the release to be counted", read_metric).await;
    assert!(release_seconds >= 0.02, "{}", metrics.encode());

    guards.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_late_read_of_an_earlier_holder_does_not_lower_the_fence() {
    let cluster = LockCluster::start(1).await;
    let database = testkit::sqlite();
    let db = Db::connect(database.url(), migrations::BILLING).await.expect("a database");
    let guards = new_instance(&cluster, "one");

    // Use two different locks to get two tokens without waiting for an expiry.
    let mut earlier = guards.enter(Strategy::Raft, &[event_lock(1)], LONG_WAIT).await.expect("free");
    let mut later = guards.enter(Strategy::Raft, &[event_lock(2)], LONG_WAIT).await.expect("free");
    for holder in [&mut later, &mut earlier] {
        fence::read(&db, "payment", holder).await.expect("a read");
    }

    let (stored_token, owner) = fence::show(&db, "payment").await.expect("a read");
    assert_eq!(stored_token, fencing_token(later.rule).cast_signed());
    assert_eq!(owner, None);
}
