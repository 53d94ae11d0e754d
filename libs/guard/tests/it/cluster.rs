//! Strategies that use the lock cluster, tested with a real member and two competing instances.

use std::time::Duration;

use guard::{ClientConfig, GuardError, Guards, WriteRule, fence};
use service_db::Db;
use service_kit::{Metrics, Secret};
use testkit::{DEADLINE, LockCluster, eventually};
use ticketing_types::{ChargeStrategy, Strategy};

const SHORT: Duration = Duration::from_millis(100);
/// The wait timeout for a lock that must be granted. Shorter than [`TTL`].
const LONG: Duration = Duration::from_secs(30);
/// No session expires during a test.
const TTL: Duration = Duration::from_secs(120);

/// Returns the guards for one instance, with its own session.
fn guards_of(cluster: &LockCluster, label: &str) -> Guards {
    guards_with_token(cluster, label, None)
}

fn guards_with_token(cluster: &LockCluster, label: &str, token: Option<&str>) -> Guards {
    Guards::new(ClientConfig {
        ttl: TTL,
        label: label.to_owned(),
        token: token.map(str::to_owned),
        ..ClientConfig::new(cluster.urls())
    })
}

fn names() -> Vec<String> {
    vec!["event/1".to_owned(), "event/2".to_owned()]
}

fn token(rule: WriteRule) -> u64 {
    match rule {
        WriteRule::Fenced(token) => token,
        other => panic!("{other:?} has no token"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_excludes_others_and_the_next_holder_gets_a_higher_token() {
    let cluster = LockCluster::start(1).await;
    let (one, two) = (guards_of(&cluster, "one"), guards_of(&cluster, "two"));
    let first = one.enter(Strategy::Raft, &names(), LONG).await.expect("free");
    for strategy in [Strategy::Raft, Strategy::RaftUnfenced] {
        let refused = two.enter(strategy, &names()[..1], SHORT).await;
        assert_eq!(refused.map(|_| ()), Err(GuardError::WaitTimeout), "{strategy}: the names are the same");
    }
    let first_token = token(first.rule);
    drop(first);

    let second = two.enter(Strategy::Raft, &names(), LONG).await.expect("released");
    assert!(token(second.rule) > first_token);
    drop(second);
    let third = one.enter(Strategy::RaftUnfenced, &names(), LONG).await.expect("a drop leaves, too");
    assert_eq!(third.rule, WriteRule::Plain);
    drop(third);
    one.close().await;
    two.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_holder_loses_its_lock_to_one_with_a_higher_token() {
    let cluster = LockCluster::start(1).await;
    // The session of the later request must survive a stall of two seconds.
    let one = Guards::new(ClientConfig { ttl: Duration::from_secs(4), ..ClientConfig::new(cluster.urls()) });
    let two = guards_of(&cluster, "two");
    let paused = one.enter(Strategy::Raft, &names(), LONG).await.expect("free");
    let pause = paused.pause_keep_alive();
    let later = one.enter(Strategy::Raft, &["event/3".to_owned()], LONG).await.expect("free");
    let other = two.enter(Strategy::Raft, &names(), LONG).await.expect("the session of the first is over");
    assert!(token(paused.rule) < token(other.rule));
    assert!(!later.is_lost(), "a later request of the same instance is not paused");
    drop((later, pause));
    drop(paused);

    // The stale holder's release must not free the new holder's lock.
    assert!(one.enter(Strategy::Raft, &names(), SHORT).await.is_err());
    drop(other);
    assert!(one.enter(Strategy::Raft, &names(), LONG).await.is_ok(), "with a new session");
    one.close().await;
    two.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_wait_leaves_the_queue() {
    let cluster = LockCluster::start(1).await;
    let (one, two) = (guards_of(&cluster, "one"), guards_of(&cluster, "two"));
    let held = one.enter(Strategy::Raft, &names(), LONG).await.expect("free");
    let names = names();
    let waiting = two.enter(Strategy::Raft, &names, LONG);
    assert!(tokio::time::timeout(SHORT, waiting).await.is_err(), "given up from outside");
    drop(held);
    // If the cancelled request got the lock, this would time out, because that session is kept alive.
    assert!(one.enter(Strategy::Raft, &names, LONG).await.is_ok());
    one.close().await;
    two.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_show_how_long_a_lock_was_waited_for_and_held_and_its_release() {
    let cluster = LockCluster::start(1).await;
    let (guards, metrics) = (guards_of(&cluster, "one"), Metrics::new("inventory", "inventory-1"));
    guards.register(&metrics);
    let first = guards.enter(Strategy::Raft, &names(), LONG).await.expect("free");
    let names = names();
    let (second, ()) = tokio::join!(guards.enter(Strategy::Raft, &names, LONG), async {
        tokio::time::sleep(SHORT).await;
        drop(first);
    });
    drop(second);
    let value = |words: &[&str]| {
        let text = metrics.encode();
        let line = text.lines().find(|line| words.iter().all(|word| line.contains(word)))?;
        line.rsplit(' ').next()?.parse::<f64>().ok()
    };
    let seconds = |phase: &str| value(&["critical_section_seconds_total{", "strategy=\"raft\"", phase]);
    eventually(DEADLINE, "the release to be counted", async || seconds("releasing")).await;
    assert_eq!(value(&["critical_sections_total{", "strategy=\"raft\""]), Some(2.0));
    assert!(seconds("waiting") >= Some(SHORT.as_secs_f64()), "{}", metrics.encode());
    assert!(seconds("holding") >= Some(SHORT.as_secs_f64()), "{}", metrics.encode());
    guards.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_released_before_the_write_is_free_during_the_write() {
    let cluster = LockCluster::start(1).await;
    let (one, two) = (guards_of(&cluster, "one"), guards_of(&cluster, "two"));
    let mut early = one.enter(Strategy::RaftEarly, &names(), LONG).await.expect("free");
    assert!(two.enter(Strategy::RaftEarly, &names(), SHORT).await.is_err());
    early.before_write();
    assert!(two.enter(Strategy::RaftEarly, &names(), LONG).await.is_ok(), "the mistake: both are inside");
    one.close().await;
    two.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_lock_for_the_whole_shop_makes_buyers_of_different_events_wait() {
    let cluster = LockCluster::start(1).await;
    let (one, two) = (guards_of(&cluster, "one"), guards_of(&cluster, "two"));
    let held = one.enter(Strategy::RaftGlobal, &names()[..1], LONG).await.expect("free");
    assert!(two.enter(Strategy::RaftGlobal, &names()[1..], SHORT).await.is_err());
    assert!(two.enter(Strategy::Raft, &names()[1..], LONG).await.is_ok());
    drop(held);
    one.close().await;
    two.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_right_client_token_is_accepted_and_the_error_names_the_variable() {
    let cluster =
        LockCluster::start_with(1, |node| node.client_token = Secret::new("what clients say")).await;
    for token in [None, Some("a guess")] {
        let stranger = guards_with_token(&cluster, "stranger", token);
        for strategy in [Strategy::Raft, Strategy::RaftUnfenced] {
            let refused = stranger.enter(strategy, &names(), LONG).await;
            let refused = refused.map(|_| ()).expect_err("a stranger");
            assert_eq!(refused, GuardError::LockRefused, "{strategy}");
            assert!(refused.to_string().contains("LOCK_CLIENT_TOKEN"), "what to look at: {refused}");
            assert_eq!(refused.answer().0, "lock-unavailable");
        }
        let free = stranger.enter(Strategy::Atomic, &names(), SHORT).await;
        assert!(free.is_ok(), "without the cluster no token is needed");
        stranger.close().await;
    }
    let known = guards_with_token(&cluster, "known", Some("what clients say"));
    let entry = known.enter(Strategy::Raft, &names(), LONG).await.expect("free");
    drop(entry);
    known.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_charge_lock_is_never_handed_off() {
    let cluster = LockCluster::start(1).await;
    let guards = guards_of(&cluster, "one").passing_on(LONG);
    let enter = async || {
        let entry = guards.enter_charge(ChargeStrategy::Raft, "payment/1".to_owned(), LONG).await;
        tokio::task::yield_now().await;
        token(entry.expect("a turn").rule)
    };
    let (first, second) = tokio::join!(enter(), enter());
    assert!(first < second, "{first}, {second}");
    guards.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_lock_wait_is_not_mistaken_for_quorum_loss() {
    let cluster = LockCluster::start(1).await;
    let (one, two) = (guards_of(&cluster, "one"), guards_of(&cluster, "two"));
    let held = one.enter(Strategy::Raft, &names(), LONG).await.expect("free");
    let refused = two.enter(Strategy::Raft, &names(), Duration::from_secs(5)).await;
    assert_eq!(refused.map(|_| ()), Err(GuardError::WaitTimeout));
    drop(held);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkout_and_billing_allow_a_batching_delay() {
    let (cluster, metrics) = (LockCluster::start(1).await, Metrics::new("billing", "billing-1"));
    let mut args: guard::ChargeArgs = service_kit::args::defaults();
    args.cluster.lock_urls = cluster.urls();
    let guards = args.guards("billing-1");
    guards.register(&metrics);
    drop(guards.enter_charge(ChargeStrategy::Raft, "payment/1".to_owned(), LONG).await.expect("free"));
    let seconds = eventually(DEADLINE, "the release to be counted", async || {
        let text = metrics.encode();
        text.lines().find(|line| line.contains("\"releasing\""))?.rsplit(' ').next()?.parse::<f64>().ok()
    });
    assert!(seconds.await >= 0.02, "{}", metrics.encode());
    guards.close().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_late_read_of_an_earlier_holder_does_not_lower_the_fence() {
    let (cluster, database) = (LockCluster::start(1).await, testkit::sqlite());
    let db = Db::connect(database.url(), ticketing_migrations::BILLING).await.expect("a database");
    let guards = guards_of(&cluster, "one");
    // Use two different locks to get two tokens without waiting for an expiry.
    let mut earlier = guards.enter(Strategy::Raft, &names()[..1], LONG).await.expect("free");
    let mut later = guards.enter(Strategy::Raft, &names()[1..], LONG).await.expect("free");
    for holder in [&mut later, &mut earlier] {
        fence::read(&db, "payment", holder).await.expect("a read");
    }
    assert_eq!(fence::show(&db, "payment").await.expect("a read"), (token(later.rule).cast_signed(), None));
}
