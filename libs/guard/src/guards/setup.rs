//! Builds the [`Guards`] of an instance, checks that they are ready, and closes them.
//!
//! The lock cluster is the usual lock service. Redis, etcd and Consul are optional. The shop has these
//! *lock servers* only to compare them with the lock cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use lock_client::ClientConfig;
use service_db::Db;
use service_kit::args::defaults;
use service_kit::metrics::Metrics;

use super::Guards;
use crate::ShopRun;
use crate::args::{HandoffArgs, LockServerArgs};
use crate::handoff::HandoffQueues;
use crate::metrics::LockMetrics;
use crate::strategy::consul::Consul;
use crate::strategy::etcd::Etcd;
use crate::strategy::raft::Cluster;
use crate::strategy::redis::Redis;
use crate::strategy::session::SessionPool;
use crate::wait_times::WaitTimes;

/// How long a readiness check waits for the cluster id check.
const READINESS_TIMEOUT: Duration = Duration::from_millis(500);

impl Guards {
    /// Creates guards for the strategies that need the lock cluster or no server at all. This does not
    /// connect yet, so a service can start before the lock cluster does.
    pub fn new(cluster: ClientConfig) -> Self {
        Self::from_cluster(Cluster::new(cluster))
    }

    /// [`Guards::new`] for checkout and billing. Their locks are rarely contended, so the cluster may delay
    /// their calls to batch them (decision 0028).
    pub(crate) fn for_charges(cluster: ClientConfig) -> Self {
        Self::from_cluster(Cluster::new(cluster).with_batching_delay())
    }

    fn from_cluster(cluster: Cluster) -> Self {
        let cluster = Arc::new(cluster);
        Self {
            raft: cluster.has_urls().then(|| HandoffQueues::new(cluster.clone())),
            cluster,
            handoff_window: defaults::<HandoffArgs>().window,
            redis: None,
            etcd: None,
            consul: None,
            db: None,
            db_queues: Arc::default(),
            mutexes: Arc::default(),
            metrics: LockMetrics::default(),
            wait_times: WaitTimes::default(),
        }
    }

    /// Sets the local handoff window: for `window` after a grant, the lock may go directly to this
    /// instance's next request.
    pub fn with_handoff(self, window: Duration) -> Self {
        Self { handoff_window: window, ..self }
    }

    /// Adds the strategies that run in a transaction of this database.
    pub fn in_database(self, db: Db) -> Self {
        Self { db: Some(db), ..self }
    }

    /// Adds `redis`, `etcd` and `consul`, if they have a URL. Their locks become free after `ttl`
    /// without a keep-alive.
    ///
    /// # Errors
    /// A URL is not valid.
    pub fn with_lock_servers(mut self, lock_servers: &LockServerArgs, ttl: Duration) -> anyhow::Result<Self> {
        // Compose files and `.env` files often set a variable to the empty string.
        let is_set = |url: &&str| !url.trim().is_empty();

        if let Some(url) = lock_servers.redis_url.as_deref().filter(is_set) {
            let redis = Redis::new(url, ttl).context("--redis-url")?;
            self.redis = Some(HandoffQueues::new(SessionPool::new(redis)));
        }

        let etcd_urls: Vec<_> = lock_servers.etcd_urls.iter().map(String::as_str).filter(is_set).collect();
        if !etcd_urls.is_empty() {
            let etcd = Etcd::new(&etcd_urls, ttl).context("--etcd-urls")?;
            self.etcd = Some(HandoffQueues::new(SessionPool::new(etcd)));
        }

        if let Some(url) = lock_servers.consul_url.as_deref().filter(is_set) {
            let consul = Consul::new(url, ttl).context("--consul-url")?;
            self.consul = Some(HandoffQueues::new(SessionPool::new(consul)));
        }
        Ok(self)
    }

    /// Starts the cluster id check. From then on, this instance takes cluster locks only while no other
    /// instance on `db` is registered with a different lock cluster.
    ///
    /// # Errors
    /// A running instance uses a different cluster, or belongs to a different `shop`.
    pub async fn require_one_cluster(&self, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<()> {
        if self.raft.is_none() {
            return Ok(());
        }
        self.cluster.start_id_check(db, shop).await
    }

    /// Registers the lock metrics.
    pub fn register(&self, metrics: &Metrics) {
        self.metrics.register(metrics);
        self.wait_times.register(metrics, |strategy| self.offers(strategy));
    }

    /// Returns the name of this instance, which is also the label of its lock session.
    pub fn instance(&self) -> &str {
        self.cluster.label()
    }

    /// The readiness check: whether the lock cluster would grant this instance a lock. Passes if no lock
    /// cluster is configured.
    pub async fn ready(self) -> Result<(), String> {
        if self.raft.is_none() {
            return Ok(());
        }
        self.cluster.check_ready().await.map_err(|error| error.to_string())?;
        self.cluster.ensure_admitted(READINESS_TIMEOUT).await.map_err(|error| error.to_string())
    }

    /// Ends the session with the lock cluster, so that its locks are free at once.
    pub async fn close(&self) {
        self.cluster.close().await;
    }
}
