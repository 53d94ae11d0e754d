//! Takes the lock that a request's strategy needs, and chooses what its write must check.
//!
//! A *strategy* is a way to protect a critical section, chosen per request. A service calls
//! [`Guards::enter`] before it reads. That waits for the lock, if the strategy has one, and returns
//! an [`Entry`]. The request holds the lock until it drops the entry.
//!
//! [`Strategy::properties`] is the table of all strategies, and the folder `strategy` has the locks.
//! `guards/setup.rs` builds the [`Guards`] when a service starts.

mod setup;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use service_db::{Db, Engine};
use ticketing_types::strategy::{Check, Lock, Scope, Server};
use ticketing_types::{ChargeStrategy, Strategy};
use tokio::time::timeout;
use tracing::{Instrument as _, Span};

use crate::entry::Held;
use crate::handoff::HandoffQueues;
use crate::metrics::LockMetrics;
use crate::queue::{Mutexes, Queues};
use crate::strategy::raft::Cluster;
use crate::strategy::transaction::{BeginOptions, SectionTransaction};
use crate::strategy::{advisory, isolation, raft_global, row};
use crate::wait_times::WaitTimes;
use crate::{Entry, GuardError, WriteRule};

/// The longest wait that the lock cluster accepts.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The locks that one service instance can take. Clones share them.
#[derive(Clone, Debug)]
pub struct Guards {
    /// The session with the lock cluster.
    cluster: Arc<Cluster>,
    // The four lock services, each behind this instance's local queues; `None` if not configured.
    raft: Option<HandoffQueues>,
    redis: Option<HandoffQueues>,
    etcd: Option<HandoffQueues>,
    consul: Option<HandoffQueues>,
    /// The local handoff window: how long after a grant its holder may hand the lock directly to the next
    /// queued request. This saves two calls to the lock service.
    handoff_window: Duration,
    /// The database for strategies that run in a transaction.
    db: Option<Db>,
    /// The local queues for that database's locks.
    db_queues: Arc<Queues<()>>,
    /// The locks of the strategy `process`.
    mutexes: Arc<Mutexes>,
    metrics: LockMetrics,
    wait_times: WaitTimes,
}

impl Guards {
    /// Acquires the strategy's locks on all `names`, with `wait` as the lock wait timeout (capped at a
    /// minute). Dropping the future cancels the wait.
    pub async fn enter(
        &self,
        strategy: Strategy,
        names: &[String],
        wait: Duration,
    ) -> Result<Entry, GuardError> {
        // 1. Acquire the lock. The timer records the wait even if it fails.
        let _timer = self.wait_times.start_timer(strategy);
        let started_at = Instant::now();
        let held = self.lock_in_span(strategy, names, wait.min(WAIT_MAX)).await?;
        if held.is_new_grant() {
            self.metrics.record_grant(strategy.name());
        }
        let token = held.fencing_token();
        Span::current().record("lock.name", names.join(",")).record("fencing_token", token);

        // 2. Choose what the write at the end of the section must check.
        Ok(Entry {
            rule: write_rule(strategy, token),
            waited: started_at.elapsed(),
            entered_at: Instant::now(),
            strategy,
            metrics_label: strategy.name(),
            handoff_window: self.handoff_window,
            is_released: false,
            metrics: self.metrics.clone(),
            held,
        })
    }

    /// [`Guards::enter`] for checkout and billing, whose strategies protect money instead of seats.
    pub async fn enter_charge(
        &self,
        strategy: ChargeStrategy,
        name: String,
        wait: Duration,
    ) -> Result<Entry, GuardError> {
        // Each charge strategy locks in the same way as one of the strategies for seats.
        let seat_strategy = match strategy {
            ChargeStrategy::None => Strategy::None,
            ChargeStrategy::Process => Strategy::Process,
            ChargeStrategy::Raft => Strategy::Raft,
            ChargeStrategy::RaftUnfenced => Strategy::RaftUnfenced,
            // Neither takes a lock: a single SQL statement decides.
            ChargeStrategy::Unique => Strategy::Atomic,
        };

        let mut entry = self.enter(seat_strategy, &[name], wait).await?;
        entry.metrics_label = strategy.name();
        // Disable local handoff. The next request would get the same fencing token, so the database could not
        // recognize a delayed write from this one. Inventory may hand its locks off, because its write also
        // compares the row's version.
        entry.handoff_window = Duration::ZERO;
        Ok(entry)
    }

    /// Returns the effective charge strategy. Without a lock cluster, those that need one fall back to
    /// `unique`.
    pub fn charge_strategy(&self, requested: ChargeStrategy) -> ChargeStrategy {
        match requested {
            ChargeStrategy::Raft | ChargeStrategy::RaftUnfenced if self.raft.is_none() => {
                ChargeStrategy::Unique
            }
            requested => requested,
        }
    }

    /// Whether this instance has the server or the database that a strategy needs.
    pub fn offers(&self, strategy: Strategy) -> bool {
        match strategy.server() {
            None => true,
            Some(Server::LockCluster) => self.raft.is_some(),
            Some(Server::Redis) => self.redis.is_some(),
            Some(Server::Etcd) => self.etcd.is_some(),
            Some(Server::Consul) => self.consul.is_some(),
            Some(Server::Postgres) => matches!(self.db.as_ref().map(Db::engine), Some(Engine::Postgres)),
        }
    }

    /// Runs [`Guards::lock`] in a tracing span. The future is boxed, so that the strategies are
    /// compiled once, and not in each service.
    fn lock_in_span<'a>(
        &'a self,
        strategy: Strategy,
        names: &'a [String],
        wait: Duration,
    ) -> BoxFuture<'a, Result<Held, GuardError>> {
        let span = tracing::debug_span!("lock", lock.name = ?names);
        Box::pin(self.lock(strategy, names, wait).instrument(span))
    }

    /// Takes the kind of lock that this strategy uses.
    async fn lock(&self, strategy: Strategy, names: &[String], wait: Duration) -> Result<Held, GuardError> {
        match strategy.properties().lock {
            Lock::NoLock => Ok(Held::Nothing),
            Lock::Mutex => match timeout(wait, self.mutexes.lock(names)).await {
                Ok(guards) => Ok(Held::Mutexes { _guards: guards }),
                Err(_elapsed) => Err(GuardError::WaitTimeout),
            },
            Lock::Cluster(Scope::PerEvent | Scope::OnlyTheRead) => {
                acquire_from(&self.raft, Server::LockCluster, names, wait).await
            }
            Lock::Cluster(Scope::WholeShop) => {
                acquire_from(&self.raft, Server::LockCluster, &raft_global::names(), wait).await
            }
            Lock::Redis => acquire_from(&self.redis, Server::Redis, names, wait).await,
            Lock::Etcd => acquire_from(&self.etcd, Server::Etcd, names, wait).await,
            Lock::Consul => acquire_from(&self.consul, Server::Consul, names, wait).await,
            Lock::Row => {
                let options = BeginOptions::with_locks(row::lock_statement);
                self.begin_transaction(strategy, options, names, wait).await
            }
            Lock::Advisory => {
                let options = BeginOptions::with_locks(advisory::lock_statement);
                self.begin_transaction(strategy, options, names, wait).await
            }
            Lock::Transaction(level) => {
                self.begin_transaction(strategy, isolation::options(level), names, wait).await
            }
        }
    }

    /// Sets up the PostgreSQL transaction in which the section reads and writes.
    async fn begin_transaction(
        &self,
        strategy: Strategy,
        options: BeginOptions,
        names: &[String],
        wait: Duration,
    ) -> Result<Held, GuardError> {
        let db = self.db.as_ref();
        let queues = &self.db_queues;
        // Boxed, because this large future would otherwise inflate every strategy's future.
        let begin = Box::pin(SectionTransaction::begin(db, queues, strategy, options, names, wait));
        Ok(Held::Transaction(Box::new(begin.await?)))
    }
}

/// Acquires a lock from a lock service. If the service is not configured, the error names its flag.
async fn acquire_from(
    service: &Option<HandoffQueues>,
    server: Server,
    names: &[String],
    wait: Duration,
) -> Result<Held, GuardError> {
    match service {
        Some(service) => service.acquire(names, wait).await.map(Held::Service),
        None => Err(GuardError::NotConfigured(format!(
            "this strategy needs a server; start the shop with {}",
            server.flag()
        ))),
    }
}

fn write_rule(strategy: Strategy, fencing_token: Option<u64>) -> WriteRule {
    match strategy.properties().check {
        Check::Nothing => WriteRule::Plain,
        Check::Version => WriteRule::CompareVersion,
        Check::Token => fencing_token.map_or(WriteRule::CompareVersion, WriteRule::Fenced),
        Check::Condition => WriteRule::Conditional,
    }
}
