//! Contract tests: the guarantees of each distributed or database lock, checked against its real server.
//!
//! `contract!` generates one test per listed strategy. It starts the strategy's server, and runs the checks
//! below against it, mostly with two competing service instances.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use guard::{ClientConfig, Entry, GuardError, Guards, LockServerArgs};
use serde_json::Value;
use service_db::{Db, Tx, with_tx};
use service_kit::metrics::Metrics;
use testkit::{DEADLINE, LockCluster, LockServer, TestDb, cut_after};
use ticketing_types::Strategy;
use ticketing_types::strategy::{Lock, Server as ServerKind};
use tokio::time::{sleep, timeout};

use crate::stalls;

/// The wait timeout for a request that is expected to time out.
const SHORT_WAIT: Duration = Duration::from_millis(100);
/// The wait timeout for a lock that must be granted. Shorter than [`TTL_LONG`].
const LONG_WAIT: Duration = Duration::from_secs(45);
/// Long enough that a leaked lock or queue position makes the test fail before it expires.
const TTL_LONG: Duration = Duration::from_secs(120);
/// The TTL of a session that is meant to expire.
const TTL_SHORT: Duration = Duration::from_secs(2);

/// A strategy and its running server.
struct Fixture {
    strategy: Strategy,
    server: Server,
}

enum Server {
    Cluster(LockCluster),
    /// Redis, etcd or Consul.
    External(Box<LockServer>),
    Database(TestDb),
}

impl Fixture {
    /// `None` if the server is not installed.
    async fn start(strategy: Strategy) -> Option<Self> {
        let server = match strategy.server().expect("a lock across instances") {
            ServerKind::LockCluster => Server::Cluster(LockCluster::start(1).await),
            ServerKind::Postgres => Server::Database(testkit::postgres().await?),
            ServerKind::Redis => Server::External(Box::new(LockServer::start("redis").await?)),
            ServerKind::Etcd => Server::External(Box::new(LockServer::start("etcd").await?)),
            ServerKind::Consul => Server::External(Box::new(LockServer::start("consul").await?)),
        };
        Some(Self { strategy, server })
    }

    async fn instances(&self, ttl: Duration) -> [Guards; 2] {
        [self.guards(ttl).await, self.guards(ttl).await]
    }

    /// Returns the guards of a new service instance, whose sessions have this `ttl`.
    async fn guards(&self, ttl: Duration) -> Guards {
        match &self.server {
            Server::Cluster(cluster) => {
                Guards::new(ClientConfig { ttl, ..ClientConfig::new(cluster.urls()) })
            }
            Server::External(server) => {
                let mut lock_servers = LockServerArgs::default();
                match self.strategy.properties().lock {
                    Lock::Redis => lock_servers.redis_url = Some(server.url()),
                    Lock::Etcd => lock_servers.etcd_urls = vec![server.url()],
                    _ => lock_servers.consul_url = Some(server.url()),
                }
                Guards::new(ClientConfig::default())
                    .with_lock_servers(&lock_servers, ttl)
                    .expect("valid URLs")
            }
            Server::Database(database) => {
                let db = connect_and_insert_events(database).await;
                Guards::new(ClientConfig::default()).in_database(db)
            }
        }
    }

    async fn enter(&self, guards: &Guards, events: &[&str], wait: Duration) -> Result<Entry, GuardError> {
        let names: Vec<_> = events.iter().map(|event| format!("event/{event}")).collect();
        stalls::enter_retrying(guards, self.strategy, &names, wait).await
    }

    /// Acquires a lock that stays held until the result is dropped. Disables PostgreSQL's idle timeout, which
    /// would end the transaction after two seconds.
    async fn hold(&self, guards: &Guards, event: &str) -> (Entry, Option<Tx>) {
        testkit::repeat_until("the transaction survives until its timeout is disabled", async || {
            let mut entry = self.enter(guards, &[event], LONG_WAIT).await.expect("free");
            let Some(mut tx) = entry.transaction().await.expect("a lock") else { return Some((entry, None)) };
            let disable_timeout = "set local idle_in_transaction_session_timeout = 0";
            // After a stall, the transaction may have ended already.
            with_tx!(tx, c => sqlx::query(disable_timeout).execute(c).await.map(drop)).ok()?;
            Some((entry, Some(tx)))
        })
        .await
    }
}

/// Connects to the database, and inserts the events `a` to `d`, so that there are rows to lock.
async fn connect_and_insert_events(database: &TestDb) -> Db {
    let db = Db::connect(database.url(), migrations::INVENTORY).await.expect("a database");
    db.write(|mut tx| async move {
        // Only the ids matter; the other columns get placeholder values.
        let insert = "insert into event select id, id, 1, 1, 1, 'EUR', null, 0, 0, now()
            from unnest(array['a', 'b', 'c', 'd']) id on conflict do nothing";
        with_tx!(tx, c => sqlx::query(insert).execute(c).await.map(|_| ()))?;
        Ok(tx.commit(()))
    })
    .await
    .expect("rows to lock");
    db
}

async fn check_contract(fixture: &Fixture) {
    tasks_exclude_each_other_and_later_holders_have_higher_tokens(fixture).await;
    if !matches!(fixture.server, Server::Database(_)) {
        requests_of_one_instance_share_a_grant_unless_that_is_switched_off(fixture).await;
    }
    a_busy_instance_does_not_keep_the_lock_from_the_other(fixture).await;
    a_wait_for_a_held_lock_times_out(fixture).await;
    a_cancelled_wait_leaves_nothing(fixture).await;
    carts_in_another_order_do_not_block_each_other(fixture).await;
    if fixture.strategy == Strategy::Consul {
        a_holder_whose_session_consul_has_ended_releases_nothing(fixture).await;
    } else {
        a_crashed_holder_frees_the_lock_and_a_paused_one_notices_the_loss(fixture).await;
    }
}

macro_rules! contract {
    ($($(#[$attribute:meta])* $name:ident: $strategy:ident)+) => {$(
        $(#[$attribute])*
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            let Some(fixture) = Fixture::start(Strategy::$strategy).await else { return };
            check_contract(&fixture).await;
        }
    )+};
}

// Each kind of lock needs a line. A strategy that differs only in what its write checks needs none.
contract! {
    raft_keeps_the_contract_of_a_lock: Raft
    // `cluster.rs` tests how these two differ from `raft`.
    #[ignore = "slow"]
    raft_early_keeps_the_contract_of_a_lock_until_the_write: RaftEarly
    #[ignore = "slow"]
    raft_global_keeps_the_contract_of_a_lock: RaftGlobal
    row_keeps_the_contract_of_a_lock: Row
    advisory_keeps_the_contract_of_a_lock: Advisory
    redis_keeps_the_contract_of_a_lock: Redis
    #[ignore = "slow"]
    redis_checked_keeps_the_contract_of_a_lock: RedisChecked
    etcd_keeps_the_contract_of_a_lock: Etcd
    consul_keeps_the_contract_of_a_lock: Consul
}

/// A separate test, because Consul needs up to 20 seconds to end a session.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_crashed_holder_loses_its_lock_in_consul() {
    let Some(fixture) = Fixture::start(Strategy::Consul).await else { return };
    a_crashed_holder_frees_the_lock_and_a_paused_one_notices_the_loss(&fixture).await;
}

async fn tasks_exclude_each_other_and_later_holders_have_higher_tokens(fixture: &Fixture) {
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;
    let holders = AtomicU32::new(0);
    let tokens = Mutex::new(Vec::new());

    let contend = async |guards: &Guards| {
        for _ in 0..10 {
            let (entry, _transaction) = fixture.hold(guards, "a").await;
            assert_eq!(holders.fetch_add(1, SeqCst), 0, "{} allows two holders at once", fixture.strategy);
            tokens.lock().expect("no panic").extend(entry.fencing_token());
            sleep(Duration::from_millis(1)).await;
            holders.fetch_sub(1, SeqCst);
        }
    };
    tokio::join!(contend(&instance_1), contend(&instance_1), contend(&instance_2), contend(&instance_2));

    // Requests that share a grant share its token, so consecutive tokens may be equal.
    let tokens = tokens.into_inner().expect("no panic");
    assert!(tokens.is_sorted(), "{tokens:?}");
    let has_tokens = !matches!(fixture.strategy.properties().lock, Lock::Row | Lock::Advisory | Lock::Redis);
    assert_eq!(tokens.first() < tokens.last(), has_tokens, "{tokens:?}");
}

async fn requests_of_one_instance_share_a_grant_unless_that_is_switched_off(fixture: &Fixture) {
    // Three requests need one grant with local handoff, and three without.
    for (handoff_window, expected_grants) in [(LONG_WAIT, 1), (Duration::ZERO, 3)] {
        let guards = fixture.guards(TTL_LONG).await.with_handoff(handoff_window);
        let metrics = Metrics::new("test", "test-1");
        guards.register(&metrics);

        let request = async || {
            let _entry = fixture.enter(&guards, &["a"], LONG_WAIT).await.expect("the lock");
            // Let the others join the queue: with a fast server, this task may not have yielded yet.
            tokio::task::yield_now().await;
        };
        tokio::join!(request(), request(), request());

        let metrics = metrics.encode();
        let grants_line = metrics.lines().find(|line| line.contains("lock_grants_total{"));
        assert!(
            grants_line.is_some_and(|line| line.ends_with(&format!(" {expected_grants}"))),
            "{handoff_window:?}: {grants_line:?}"
        );
    }
}

/// Three clients on one instance keep taking the lock for 100 ms each, and the other instance must still get
/// it. `handoff.rs` tests the two rules that keep its wait short: the handoff window and the backoff.
async fn a_busy_instance_does_not_keep_the_lock_from_the_other(fixture: &Fixture) {
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;
    drop(fixture.enter(&instance_2, &["a"], LONG_WAIT).await.expect("free"));

    let sections = AtomicU32::new(0);
    let busy_client = async || {
        while let Ok(_entry) = fixture.enter(&instance_1, &["a"], LONG_WAIT).await {
            sections.fetch_add(1, SeqCst);
            sleep(Duration::from_millis(100)).await;
        }
    };
    let competitor = async {
        testkit::eventually(DEADLINE, "a section", async || (sections.load(SeqCst) > 0).then_some(())).await;
        fixture.enter(&instance_2, &["a"], LONG_WAIT).await.map(drop)
    };

    tokio::select! {
        _ = async { tokio::join!(busy_client(), busy_client(), busy_client()) } => {
            panic!("a client got no lock");
        }
        entered = competitor => entered.expect("the lock"),
    }
}

async fn a_wait_for_a_held_lock_times_out(fixture: &Fixture) {
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;
    let held = fixture.hold(&instance_1, "a").await;
    for guards in [&instance_1, &instance_2] {
        let result =
            timeout(LONG_WAIT, fixture.enter(guards, &["b", "a"], SHORT_WAIT)).await.expect("the wait ends");
        assert_eq!(result.map(|_| ()), Err(GuardError::WaitTimeout));
    }
    drop(held);
}

async fn a_cancelled_wait_leaves_nothing(fixture: &Fixture) {
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;

    // Cancel a request at successive await points while one of its locks is held. A leaked request would
    // block the lock for TTL_LONG, which outlasts LONG_WAIT.
    for polls in 0..6 {
        let held = fixture.hold(&instance_1, "b").await;
        let waiting =
            timeout(SHORT_WAIT, cut_after(polls, fixture.enter(&instance_2, &["a", "b"], LONG_WAIT))).await;
        assert!(!matches!(waiting, Ok(Some(_))), "the waiter must not get a held lock");
        drop(held);
    }

    // Do the same while the locks are free, and check each time that the other instance can get them.
    for polls in 0..12 {
        drop(cut_after(polls, fixture.enter(&instance_2, &["a", "b"], LONG_WAIT)).await);
        drop(fixture.enter(&instance_1, &["b", "a"], LONG_WAIT).await.expect("free"));
    }
}

/// A cart locks several events. Naming them in opposite orders must not cause a deadlock.
async fn carts_in_another_order_do_not_block_each_other(fixture: &Fixture) {
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;

    let buy = async |guards: &Guards, events: [&str; 2]| {
        for _ in 0..10 {
            drop(fixture.enter(guards, &events, LONG_WAIT).await.expect("the lock"));
        }
    };
    tokio::join!(buy(&instance_1, ["c", "d"]), buy(&instance_2, ["d", "c"]), buy(&instance_1, ["d", "c"]));
}

/// For the server, a paused holder is the same as a crashed one: no keep-alive and no release.
async fn a_crashed_holder_frees_the_lock_and_a_paused_one_notices_the_loss(fixture: &Fixture) {
    let instance_1 = fixture.guards(TTL_SHORT).await;
    let instance_2 = fixture.guards(TTL_LONG).await;
    let mut paused = fixture.enter(&instance_1, &["a"], LONG_WAIT).await.expect("free");
    let pause = paused.pause_keep_alive();
    let tx = paused.transaction().await.expect("the lock's transaction, if any");

    let next = fixture.hold(&instance_2, "a").await;
    match tx {
        // The database has ended the transaction, and with it the lock.
        Some(mut tx) => {
            let result = with_tx!(tx, c => sqlx::query("select 1").execute(c).await.map(|_| ()));
            assert!(result.is_err());
        }
        None => assert!(paused.is_lost()),
    }

    // A late release does not free the lock of the next holder.
    drop((pause, paused));
    assert!(fixture.enter(&instance_1, &["a"], 3 * SHORT_WAIT).await.is_err());
    drop(next);
    drop(fixture.enter(&instance_1, &["a"], LONG_WAIT).await.expect("free"));
}

async fn a_holder_whose_session_consul_has_ended_releases_nothing(fixture: &Fixture) {
    let Server::External(consul) = &fixture.server else { panic!("this check needs Consul") };
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;
    let stale_holder = fixture.hold(&instance_1, "a").await;

    // Destroy the holder's session through Consul's API.
    let http = testkit::http_client();
    let url = consul.url();
    let response = http.get(format!("{url}/v1/kv/event/a")).send().await.expect("a response");
    let entries: Value = response.json().await.expect("JSON");
    let session = entries[0]["Session"].as_str().expect("a holder");
    http.put(format!("{url}/v1/session/destroy/{session}")).send().await.expect("a response");

    // The stale holder's release must not free the next holder's lock.
    let _next = fixture.hold(&instance_2, "a").await;
    drop(stale_holder);
    assert!(fixture.enter(&instance_1, &["a"], 3 * SHORT_WAIT).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_paused_holder_of_a_row_does_not_block_the_queue_of_its_instance() {
    let Some(fixture) = Fixture::start(Strategy::Row).await else { return };
    let guards = fixture.guards(TTL_LONG).await;
    let paused = fixture.enter(&guards, &["a"], LONG_WAIT).await.expect("free");
    let _pause = paused.pause_keep_alive();
    drop(fixture.enter(&guards, &["a"], LONG_WAIT).await.expect("the database ends the idle transaction"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn more_waiters_than_connections_wait_for_a_row_as_long_as_configured() {
    let Some(fixture) = Fixture::start(Strategy::Row).await else { return };
    let [instance_1, instance_2] = fixture.instances(TTL_LONG).await;
    let mut held = fixture.enter(&instance_1, &["a"], LONG_WAIT).await.expect("free");
    let mut tx = held.transaction().await.expect("a lock").expect("the lock's transaction");

    // Hold the lock for longer than the pool's connection timeout.
    let holder =
        async move { with_tx!(tx, c => sqlx::query("select pg_sleep(11)").execute(c).await.map(drop)) };
    // Each set of locks has its own queue in the instance, so all of them want a connection.
    let waiters = (0..10)
        .map(async |n| fixture.enter(&instance_2, &["a", &format!("b{n}")], LONG_WAIT).await.map(drop));
    let (holder_result, entered) = tokio::join!(holder, futures::future::join_all(waiters));

    holder_result.expect("the holder keeps its lock");
    assert_eq!(entered, vec![Ok(()); 10]);
}
