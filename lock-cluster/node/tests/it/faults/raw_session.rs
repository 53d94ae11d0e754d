//! Test support: sessions with and without keep-alives, and helpers that wait for a lock's state.

use std::time::Duration;

use lock_client::{ClientConfig, LockClient};
use reqwest::StatusCode;
use serde_json::Value;
use testkit::eventually;
use tokio::time::Instant;

use super::Cluster;
use crate::api::{Api, Session};
use crate::cluster::BEFORE_EXPIRY;

/// A session that is opened and never kept alive.
#[derive(Clone)]
pub(crate) struct RawSession {
    session: Session,
    /// The time just before the session was opened. The session must live at least one TTL from then.
    pub(crate) opened_at: Instant,
}

impl RawSession {
    /// Opens a session whose requests follow the leader.
    pub(crate) async fn open(cluster: &Cluster, ttl: Duration) -> Self {
        // The leader is asked first, because another node may be frozen.
        let mut urls = cluster.client_config().urls;
        urls.rotate_left(cluster.leader().await);
        Self::open_with(Api::new(urls), ttl).await
    }

    /// Opens a session whose requests go only to `url`, which must be the leader.
    pub(crate) async fn open_at(url: String, ttl: Duration) -> Self {
        Self::open_with(Api::new(vec![url]), ttl).await
    }

    async fn open_with(api: Api, ttl: Duration) -> Self {
        let opened_at = Instant::now();
        Self { session: api.open_session(ttl).await, opened_at }
    }

    /// Sends an acquire with id 1, and returns the response.
    pub(crate) async fn acquire(&self, name: &str, wait: Duration) -> (StatusCode, Value) {
        let reply = self.session.acquire(1, &[name], wait.as_millis() as u64).await;
        (reply.status, reply.body)
    }
}

/// Connects a client that keeps its session alive.
pub(crate) async fn client(cluster: &Cluster, label: &str, ttl: Duration) -> LockClient {
    let config = ClientConfig { ttl, label: label.to_owned(), ..cluster.client_config() };
    LockClient::connect(config).await.unwrap()
}

/// Waits until the queue for a lock has this length.
pub(crate) async fn until_waiters(cluster: &Cluster, name: &str, count: usize) {
    let cluster_client = cluster.cluster_client();
    eventually(BEFORE_EXPIRY, &format!("{count} waiters for {name}"), async || {
        let lock = cluster_client.lock(name).await.ok().flatten()?;
        (lock.waiters_total == count).then_some(())
    })
    .await;
}

/// Waits until a lock is free, and returns when that was seen.
pub(crate) async fn until_free(cluster: &Cluster, name: &str, timeout: Duration) -> Instant {
    let cluster_client = cluster.cluster_client();
    eventually(timeout, &format!("{name} to be free"), async || {
        let is_free = matches!(cluster_client.lock(name).await, Ok(None));
        is_free.then(Instant::now)
    })
    .await
}
