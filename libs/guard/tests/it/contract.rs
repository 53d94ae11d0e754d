//! Contract tests: the guarantees of every locking strategy, checked against its real server.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use guard::{ClientConfig, Entry, GuardError, Guards, RivalArgs};
use serde_json::Value;
use service_db::{Db, Tx, with_tx};
use service_kit::Metrics;
use testkit::{DEADLINE, LockCluster, LockServer, TestDb, cut_after};
use ticketing_types::Strategy;
use ticketing_types::strategy::{Lock, Server as Needed};
use tokio::time::{sleep, timeout};

use crate::stalls;

const SHORT: Duration = Duration::from_millis(100);
/// The wait timeout for a lock that must be granted. Shorter than [`TTL_LONG`].
const LONG: Duration = Duration::from_secs(45);
/// Long enough that a leaked lock or queue position makes the test fail before it expires.
const TTL_LONG: Duration = Duration::from_secs(120);
const TTL_SHORT: Duration = Duration::from_secs(2);

struct Fixture {
    strategy: Strategy,
    server: Server,
}

enum Server {
    Cluster(LockCluster),
    Other(Box<LockServer>),
    Database(TestDb),
}

impl Fixture {
    /// `None` if the server is not installed.
    async fn start(strategy: Strategy) -> Option<Self> {
        let server = match strategy.server().expect("a lock across instances") {
            Needed::LockCluster => Server::Cluster(LockCluster::start(1).await),
            Needed::Postgres => Server::Database(testkit::postgres().await?),
            Needed::Redis => Server::Other(Box::new(LockServer::start("redis").await?)),
            Needed::Etcd => Server::Other(Box::new(LockServer::start("etcd").await?)),
            Needed::Consul => Server::Other(Box::new(LockServer::start("consul").await?)),
        };
        Some(Self { strategy, server })
    }

    /// The guards of two service instances.
    async fn instances(&self, ttl: Duration) -> [Guards; 2] {
        [self.guards(ttl).await, self.guards(ttl).await]
    }

    async fn guards(&self, ttl: Duration) -> Guards {
        let mut rivals = RivalArgs::default();
        match &self.server {
            Server::Cluster(cluster) => {
                return Guards::new(ClientConfig { ttl, ..ClientConfig::new(cluster.urls()) });
            }
            Server::Other(server) => match self.strategy.properties().lock {
                Lock::Redis => rivals.redis_url = Some(server.url()),
                Lock::Etcd => rivals.etcd_urls = vec![server.url()],
                _ => rivals.consul_url = Some(server.url()),
            },
            Server::Database(db) => {
                let migrations = ticketing_migrations::INVENTORY;
                let db = Db::connect(db.url(), migrations).await.expect("a database");
                db.write(|mut tx| async move {
                    let rows = "insert into event select id, id, 1, 1, 1, 'EUR', null, 0, 0, now()
                        from unnest(array['a', 'b', 'c', 'd']) id on conflict do nothing";
                    with_tx!(tx, c => sqlx::query(rows).execute(c).await.map(|_| ()))?;
                    Ok(tx.commit(()))
                })
                .await
                .expect("rows to lock");
                return Guards::new(ClientConfig::default()).in_database(db);
            }
        }
        Guards::new(ClientConfig::default()).with_rivals(&rivals, ttl).expect("valid URLs")
    }

    async fn enter(&self, guards: &Guards, events: &[&str], wait: Duration) -> Result<Entry, GuardError> {
        let names: Vec<_> = events.iter().map(|event| format!("event/{event}")).collect();
        stalls::enter_retrying(guards, self.strategy, &names, wait).await
    }

    /// Acquires a lock that stays held until the result is dropped. Disables PostgreSQL's idle timeout, which
    /// would end the transaction after two seconds.
    async fn hold(&self, guards: &Guards, event: &str) -> (Entry, Option<Tx>) {
        testkit::repeat_until("the transaction lasts until that setting", async || {
            let mut entry = self.enter(guards, &[event], LONG).await.expect("free");
            let Some(mut tx) = entry.transaction().await.expect("a lock") else { return Some((entry, None)) };
            let no_limit = "set local idle_in_transaction_session_timeout = 0";
            // After a stall, the transaction may have ended already.
            with_tx!(tx, c => sqlx::query(no_limit).execute(c).await.map(drop)).ok()?;
            Some((entry, Some(tx)))
        })
        .await
    }
}

macro_rules! contract {
    ($($(#[$attribute:meta])* $name:ident: $strategy:ident)+) => {$(
        $(#[$attribute])*
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            let Some(fixture) = Fixture::start(Strategy::$strategy).await else { return };
            tasks_exclude_each_other_and_later_holders_have_higher_tokens(&fixture).await;
            if !matches!(fixture.server, Server::Database(_)) {
                requests_of_one_instance_share_a_grant_unless_that_is_switched_off(&fixture).await;
            }
            a_busy_instance_does_not_keep_the_lock_from_the_other(&fixture).await;
            a_wait_for_a_held_lock_times_out(&fixture).await;
            a_cancelled_wait_leaves_nothing(&fixture).await;
            carts_in_another_order_do_not_block_each_other(&fixture).await;
            if fixture.strategy == Strategy::Consul {
                a_holder_whose_session_consul_has_ended_releases_nothing(&fixture).await;
            } else {
                a_crashed_holder_frees_the_lock_and_a_paused_one_notices_the_loss(&fixture).await;
            }
        }
    )+};
}

// Each kind of lock needs a line. A strategy that differs only in what its write checks needs none.
contract! {
    raft_keeps_the_contract_of_a_lock: Raft
    // `cluster.rs` tests how these two differ from `raft`.
    #[thorough::only]
    raft_early_keeps_the_contract_of_a_lock_until_the_write: RaftEarly
    #[thorough::only]
    raft_global_keeps_the_contract_of_a_lock: RaftGlobal
    row_keeps_the_contract_of_a_lock: Row
    advisory_keeps_the_contract_of_a_lock: Advisory
    redis_keeps_the_contract_of_a_lock: Redis
    #[thorough::only]
    redis_checked_keeps_the_contract_of_a_lock: RedisChecked
    etcd_keeps_the_contract_of_a_lock: Etcd
    consul_keeps_the_contract_of_a_lock: Consul
}

/// A separate test, because Consul needs up to 20 seconds to end a session.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_holder_loses_its_lock_in_consul() {
    let Some(fixture) = Fixture::start(Strategy::Consul).await else { return };
    a_crashed_holder_frees_the_lock_and_a_paused_one_notices_the_loss(&fixture).await;
}

async fn tasks_exclude_each_other_and_later_holders_have_higher_tokens(fixture: &Fixture) {
    let [one, two] = fixture.instances(TTL_LONG).await;
    let (inside, tokens) = (AtomicU32::new(0), Mutex::new(Vec::new()));
    let work = async |guards: &Guards| {
        for _ in 0..10 {
            let (entry, _transaction) = fixture.hold(guards, "a").await;
            assert_eq!(inside.fetch_add(1, SeqCst), 0, "{} lets two in", fixture.strategy);
            tokens.lock().expect("no panic").extend(entry.fencing_token());
            sleep(Duration::from_millis(1)).await;
            inside.fetch_sub(1, SeqCst);
        }
    };
    tokio::join!(work(&one), work(&one), work(&two), work(&two));
    let tokens = tokens.into_inner().expect("no panic");
    assert!(tokens.is_sorted(), "{tokens:?}");
    let has_tokens = !matches!(fixture.strategy.properties().lock, Lock::Row | Lock::Advisory | Lock::Redis);
    assert_eq!(tokens.first() < tokens.last(), has_tokens, "{tokens:?}");
}

async fn requests_of_one_instance_share_a_grant_unless_that_is_switched_off(fixture: &Fixture) {
    for (pass_on, grants) in [(LONG, " 1"), (Duration::ZERO, " 3")] {
        let (guards, metrics) =
            (fixture.guards(TTL_LONG).await.passing_on(pass_on), Metrics::new("test", "test-1"));
        guards.register(&metrics);
        let work = async || {
            let _entry = fixture.enter(&guards, &["a"], LONG).await.expect("a turn");
            // Let the others join the queue: with a fast server, this task may not have yielded yet.
            tokio::task::yield_now().await;
        };
        tokio::join!(work(), work(), work());
        let metrics = metrics.encode();
        let counted = metrics.lines().find(|line| line.contains("lock_grants_total{"));
        assert!(counted.is_some_and(|line| line.ends_with(grants)), "{pass_on:?}: {counted:?}");
    }
}

/// Three clients on one instance keep taking the lock for 100 ms each, and the other instance must still get
/// it. `handoff.rs` tests the two rules that keep its wait short: the handoff window and the backoff.
async fn a_busy_instance_does_not_keep_the_lock_from_the_other(fixture: &Fixture) {
    let [one, two] = fixture.instances(TTL_LONG).await;
    drop(fixture.enter(&two, &["a"], LONG).await.expect("free"));
    let sections = AtomicU32::new(0);
    let client = async || {
        while let Ok(_entry) = fixture.enter(&one, &["a"], LONG).await {
            sections.fetch_add(1, SeqCst);
            sleep(Duration::from_millis(100)).await;
        }
    };
    let buyer = async {
        testkit::eventually(DEADLINE, "a section", async || (sections.load(SeqCst) > 0).then_some(())).await;
        fixture.enter(&two, &["a"], LONG).await.map(drop)
    };
    tokio::select! {
        _ = async { tokio::join!(client(), client(), client()) } => panic!("a client got no lock"),
        entered = buyer => entered.expect("a turn"),
    }
}

async fn a_wait_for_a_held_lock_times_out(fixture: &Fixture) {
    let [one, two] = fixture.instances(TTL_LONG).await;
    let held = fixture.hold(&one, "a").await;
    for guards in [&one, &two] {
        let refused = timeout(LONG, fixture.enter(guards, &["b", "a"], SHORT)).await.expect("an end");
        assert_eq!(refused.map(|_| ()), Err(GuardError::WaitTimeout));
    }
    drop(held);
}

async fn a_cancelled_wait_leaves_nothing(fixture: &Fixture) {
    let [one, two] = fixture.instances(TTL_LONG).await;
    // A leaked request would block the lock for TTL_LONG, which outlasts the wait of LONG.
    for polls in 0..6 {
        let held = fixture.hold(&one, "b").await;
        let waiting = timeout(SHORT, cut_after(polls, fixture.enter(&two, &["a", "b"], LONG))).await;
        assert!(!matches!(waiting, Ok(Some(_))), "it is held");
        drop(held);
    }
    for polls in 0..12 {
        drop(cut_after(polls, fixture.enter(&two, &["a", "b"], LONG)).await);
        drop(fixture.enter(&one, &["b", "a"], LONG).await.expect("free"));
    }
}

async fn carts_in_another_order_do_not_block_each_other(fixture: &Fixture) {
    let [one, two] = fixture.instances(TTL_LONG).await;
    let work = async |guards: &Guards, events: [&str; 2]| {
        for _ in 0..10 {
            drop(fixture.enter(guards, &events, LONG).await.expect("a turn"));
        }
    };
    tokio::join!(work(&one, ["c", "d"]), work(&two, ["d", "c"]), work(&one, ["d", "c"]));
}

/// For the server, a paused holder is the same as a crashed one: no keep-alive and no release.
async fn a_crashed_holder_frees_the_lock_and_a_paused_one_notices_the_loss(fixture: &Fixture) {
    let (one, two) = (fixture.guards(TTL_SHORT).await, fixture.guards(TTL_LONG).await);
    let mut paused = fixture.enter(&one, &["a"], LONG).await.expect("free");
    let pause = paused.pause_keep_alive();
    let tx = paused.transaction().await.expect("the one of the lock");
    let next = fixture.hold(&two, "a").await;
    match tx {
        // The database has ended the transaction, and with it the lock.
        Some(mut tx) => {
            assert!(with_tx!(tx, c => sqlx::query("select 1").execute(c).await.map(|_| ())).is_err())
        }
        None => assert!(paused.is_lost()),
    }
    // A late release does not free the lock of the next holder.
    drop((pause, paused));
    assert!(fixture.enter(&one, &["a"], 3 * SHORT).await.is_err());
    drop(next);
    drop(fixture.enter(&one, &["a"], LONG).await.expect("free"));
}

async fn a_holder_whose_session_consul_has_ended_releases_nothing(fixture: &Fixture) {
    let Server::Other(consul) = &fixture.server else { panic!("Consul is a program") };
    let [one, two] = fixture.instances(TTL_LONG).await;
    let late = fixture.hold(&one, "a").await;
    let (http, url) = (testkit::http_client(), consul.url());
    let key = http.get(format!("{url}/v1/kv/event/a")).send().await.expect("an answer");
    let key: Value = key.json().await.expect("JSON");
    let session = key[0]["Session"].as_str().expect("a holder");
    http.put(format!("{url}/v1/session/destroy/{session}")).send().await.expect("an answer");

    let _next = fixture.hold(&two, "a").await;
    drop(late);
    assert!(fixture.enter(&one, &["a"], 3 * SHORT).await.is_err());
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_holder_of_a_row_does_not_block_the_queue_of_its_instance() {
    let Some(fixture) = Fixture::start(Strategy::Row).await else { return };
    let guards = fixture.guards(TTL_LONG).await;
    let paused = fixture.enter(&guards, &["a"], LONG).await.expect("free");
    let _pause = paused.pause_keep_alive();
    drop(fixture.enter(&guards, &["a"], LONG).await.expect("the database ends the idle transaction"));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_waiters_than_connections_wait_for_a_row_as_long_as_configured() {
    let Some(fixture) = Fixture::start(Strategy::Row).await else { return };
    let [one, two] = fixture.instances(TTL_LONG).await;
    let mut held = fixture.enter(&one, &["a"], LONG).await.expect("free");
    let mut tx = held.transaction().await.expect("a lock").expect("its transaction");
    // Hold the lock for longer than the pool's connection timeout.
    let holder =
        async move { with_tx!(tx, c => sqlx::query("select pg_sleep(11)").execute(c).await.map(drop)) };
    // Each cart has its own queue in the instance, so all of them want a connection.
    let waiters = (0..10).map(async |n| fixture.enter(&two, &["a", &format!("b{n}")], LONG).await.map(drop));
    let (slept, entered) = tokio::join!(holder, futures::future::join_all(waiters));
    slept.expect("the holder keeps its lock");
    assert_eq!(entered, vec![Ok(()); 10]);
}
