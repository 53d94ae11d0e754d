//! [`Guards::enter`]: all strategies in one place.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use futures::future::BoxFuture;
use lock_client::ClientConfig;
use service_db::{Db, Engine};
use service_kit::Metrics;
use service_kit::args::defaults;
use ticketing_types::{ChargeStrategy, Strategy};
use tokio::time::timeout;
use tracing::{Instrument as _, Span};

use crate::args::{PassingArgs, RivalArgs};
use crate::cost::Costs;
use crate::passing::{Turn, Turns};
use crate::queue::Mutexes;
use crate::strategy::consul::Consul;
use crate::strategy::etcd::Etcd;
use crate::strategy::raft::Cluster;
use crate::strategy::raft_global;
use crate::strategy::redis::Redis;
use crate::strategy::session::Sessions;
use crate::strategy::transaction::LockedTransaction;
use crate::{Entry, GuardError, ShopRun, WriteRule};

/// The longest wait that the lock cluster accepts.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// How long a check of readiness waits for the admission of the instance.
const READY_WITHIN: Duration = Duration::from_millis(500);

/// The strategies of one service instance. Clones share the session and the mutexes.
#[derive(Clone, Debug)]
pub struct Guards {
    cluster: Arc<Cluster>,
    raft: Option<Turns>,
    redis: Option<Turns>,
    etcd: Option<Turns>,
    consul: Option<Turns>,
    pass_on: Duration,
    db: Option<Db>,
    mutexes: Arc<Mutexes>,
    costs: Costs,
}

impl Guards {
    /// The strategies that need no other server than the lock cluster. It is called when it is used first, so a service can start
    /// before it.
    pub fn new(cluster: ClientConfig) -> Self {
        Self::of(Cluster::new(cluster))
    }

    /// [`Guards::new`] for checkout and billing. Their locks are rarely contended, so their calls can wait for a later entry of
    /// the cluster's log (decision 0028).
    pub(crate) fn for_charges(cluster: ClientConfig) -> Self {
        Self::of(Cluster::new(cluster).with_batching_delay())
    }

    fn of(cluster: Cluster) -> Self {
        let cluster = Arc::new(cluster);
        Self {
            raft: cluster.has_urls().then(|| Turns::new(cluster.clone())),
            cluster,
            pass_on: defaults::<PassingArgs>().pass_on,
            redis: None,
            etcd: None,
            consul: None,
            db: None,
            mutexes: Arc::default(),
            costs: Costs::default(),
        }
    }

    /// Lets a request pass its lock on to the next request of this instance while the grant is younger than `pass_on`.
    pub fn passing_on(self, pass_on: Duration) -> Self {
        Self { pass_on, ..self }
    }

    /// Adds `row` and `advisory`, which take their locks in this database.
    pub fn in_database(self, db: Db) -> Self {
        Self { db: Some(db), ..self }
    }

    /// Adds `redis`, `etcd` and `consul`, if they have a URL. Their locks become free after `ttl` without a keep-alive.
    ///
    /// # Errors
    /// A URL is not valid.
    pub fn with_rivals(mut self, urls: &RivalArgs, ttl: Duration) -> anyhow::Result<Self> {
        // Compose files and `.env` files often set a variable to nothing.
        let is_set = |url: &&str| !url.trim().is_empty();
        if let Some(url) = urls.redis_url.as_deref().filter(is_set) {
            self.redis = Some(Turns::new(Sessions::new(Redis::new(url, ttl).context("--redis-url")?)));
        }
        let members: Vec<_> = urls.etcd_urls.iter().map(String::as_str).filter(is_set).collect();
        if !members.is_empty() {
            self.etcd = Some(Turns::new(Sessions::new(Etcd::new(&members, ttl).context("--etcd-urls")?)));
        }
        if let Some(url) = urls.consul_url.as_deref().filter(is_set) {
            self.consul = Some(Turns::new(Sessions::new(Consul::new(url, ttl).context("--consul-url")?)));
        }
        Ok(self)
    }

    /// From now on, uses the lock cluster only while all running instances on this database use the same one.
    ///
    /// # Errors
    /// An instance with another cluster is running, or one of another `shop`.
    pub async fn require_one_cluster(&self, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<()> {
        if self.raft.is_none() {
            return Ok(());
        }
        self.cluster.admit(db, shop).await
    }

    /// Adds what the locks cost to the metrics of the instance.
    pub fn register(&self, metrics: &Metrics) {
        self.costs.register(metrics);
    }

    /// Waits until the section behind all of `names` is free, at most for `wait`. Dropped, it leaves the queue.
    pub async fn enter(
        &self,
        strategy: Strategy,
        names: &[String],
        wait: Duration,
    ) -> Result<Entry, GuardError> {
        let entry = self.wait_in_span(strategy, names, wait).await?;
        Span::current().record("lock.name", names.join(",")).record("fencing_token", entry.fencing_token());
        Ok(entry)
    }

    /// Boxed, so that the strategies are compiled once, and not in each service.
    fn wait_in_span<'a>(
        &'a self,
        strategy: Strategy,
        names: &'a [String],
        wait: Duration,
    ) -> BoxFuture<'a, Result<Entry, GuardError>> {
        Box::pin(
            self.wait_for(strategy, names, wait).instrument(tracing::debug_span!("lock", lock.name = ?names)),
        )
    }

    /// [`Guards::enter`] for the sections of checkout and billing.
    pub async fn enter_charge(
        &self,
        strategy: ChargeStrategy,
        name: String,
        wait: Duration,
    ) -> Result<Entry, GuardError> {
        let like = match strategy {
            ChargeStrategy::None => Strategy::None,
            ChargeStrategy::Process => Strategy::Process,
            ChargeStrategy::Raft => Strategy::Raft,
            ChargeStrategy::RaftUnfenced => Strategy::RaftUnfenced,
            ChargeStrategy::Unique => Strategy::Atomic,
        };
        let mut entry = self.enter(like, &[name], wait).await?;
        entry.label = strategy.name();
        // The next request would have the same token, so the fence could not refuse a delayed write of this one.
        entry.pass_on = Duration::ZERO;
        Ok(entry)
    }

    /// Returns the charge strategy that this instance uses for a request: `unique` in place of a missing lock cluster.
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
        match strategy {
            Strategy::None | Strategy::Process | Strategy::Atomic | Strategy::Optimistic => true,
            Strategy::Raft | Strategy::RaftUnfenced | Strategy::RaftEarly | Strategy::RaftGlobal => {
                self.raft.is_some()
            }
            Strategy::Redis => self.redis.is_some(),
            Strategy::Etcd => self.etcd.is_some(),
            Strategy::Consul => self.consul.is_some(),
            Strategy::Row | Strategy::Advisory => {
                matches!(self.db.as_ref().map(Db::engine), Some(Engine::Postgres))
            }
        }
    }

    /// Returns the mutexes of the strategy `process`.
    pub fn mutexes(&self) -> Arc<Mutexes> {
        self.mutexes.clone()
    }

    async fn wait_for(
        &self,
        strategy: Strategy,
        names: &[String],
        wait: Duration,
    ) -> Result<Entry, GuardError> {
        let (called, wait) = (Instant::now(), wait.min(WAIT_MAX));
        let (mut turn, mut transaction, mut mutexes) = (None, None, Vec::new());
        match strategy {
            Strategy::None | Strategy::Atomic | Strategy::Optimistic => {}
            Strategy::Process => {
                let locked = timeout(wait, self.mutexes.lock(names)).await;
                mutexes = locked.map_err(|_| GuardError::WaitTimeout)?;
            }
            Strategy::Raft | Strategy::RaftUnfenced | Strategy::RaftEarly => {
                turn = Some(take(&self.raft, "--lock-urls", names, wait).await?);
            }
            Strategy::RaftGlobal => {
                turn = Some(take(&self.raft, "--lock-urls", &raft_global::names(), wait).await?)
            }
            Strategy::Redis => turn = Some(take(&self.redis, "--redis-url", names, wait).await?),
            Strategy::Etcd => turn = Some(take(&self.etcd, "--etcd-urls", names, wait).await?),
            Strategy::Consul => turn = Some(take(&self.consul, "--consul-url", names, wait).await?),
            Strategy::Row | Strategy::Advisory => {
                // Boxed: it is large, and would be copied with each request of every strategy.
                let locked = Box::pin(LockedTransaction::begin(self.db.as_ref(), strategy, names, wait));
                transaction = Some(locked.await?);
            }
        }
        if turn.as_ref().is_some_and(|turn| !turn.was_passed_on) {
            self.costs.granted(strategy.name());
        }
        let fencing_token = turn.as_ref().and_then(|turn| turn.lock.fencing_token());
        let rule = match (strategy, fencing_token) {
            (Strategy::Raft, Some(token)) => WriteRule::Fenced(token),
            (Strategy::Atomic, _) => WriteRule::Conditional,
            (strategy, _) if strategy.promises() => WriteRule::CompareVersion,
            _ => WriteRule::Plain,
        };
        Ok(Entry {
            rule,
            waited: called.elapsed(),
            entered: Instant::now(),
            strategy,
            label: strategy.name(),
            pass_on: self.pass_on,
            has_left: false,
            costs: self.costs.clone(),
            turn,
            transaction,
            _mutexes: mutexes,
        })
    }

    /// Whether this instance can acquire locks. Without a lock cluster there is nothing to wait for.
    pub async fn ready(self) -> Result<(), String> {
        if self.raft.is_none() {
            return Ok(());
        }
        self.cluster.check().await.map_err(|error| error.to_string())?;
        self.cluster.ensure_admitted(READY_WITHIN).await.map_err(|error| error.to_string())
    }

    /// Ends the session with the lock cluster, so that its locks are free at once.
    pub async fn close(&self) {
        self.cluster.close().await;
    }
}

async fn take(
    service: &Option<Turns>,
    flag: &str,
    names: &[String],
    wait: Duration,
) -> Result<Turn, GuardError> {
    match service {
        Some(service) => service.take(names, wait).await,
        None => Err(GuardError::NotConfigured(format!(
            "this strategy needs a server; start the shop with {flag}"
        ))),
    }
}
