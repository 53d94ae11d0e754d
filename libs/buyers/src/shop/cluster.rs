//! Reads the lock cluster's state, partitions a member, and delays messages between members.
//!
//! A partition must not outlive the load test, even if that is killed. So, as on the shop's page, the fault
//! is tied to an open stream: the front door removes it 5 seconds after the stream closes.

use std::time::Duration;

use lock_api::LogTail;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{Shop, ShopError, TIMEOUT};

/// The lock cluster, as the front door last saw it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Cluster {
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    pub(crate) voters: usize,
    /// The leader and the voters that respond to it. Shops older than 0.3.0 omit this.
    pub(crate) connected_ids: Option<Vec<u64>>,
    /// The members that the front door knows.
    pub(crate) nodes: Vec<IgnoredAny>,
}

impl Cluster {
    /// Whether all voters are connected to the leader.
    pub(crate) fn is_fully_connected(&self) -> bool {
        self.connected_ids.as_ref().map_or(0, Vec::len) == self.voters
    }
}

/// An open stream to the front door that keeps its own faults alive. They end 5 seconds after it is dropped.
#[derive(Debug)]
pub struct CutOwner {
    name: String,
    _stream: reqwest::Response,
}

impl Shop {
    /// The fault point of [`Shop::delay_members`]. [`Shop::disarm`] ends the delay.
    pub const ROUND_TRIP: &'static str = "raft.round-trip";

    /// Returns the lock cluster's state from the front door's next poll, not from its cache.
    pub(crate) async fn cluster(&self) -> Result<Cluster, ShopError> {
        #[derive(Deserialize)]
        struct Topology {
            cluster: Cluster,
        }
        Ok(self.get::<Topology>("reading the lock cluster", "/v1/topology?fresh=true").await?.cluster)
    }

    /// Returns the leader, as the front door last saw it.
    pub async fn leader(&self) -> Result<Option<u64>, ShopError> {
        Ok(self.topology().await?["cluster"]["leader"].as_u64())
    }

    /// Returns the end of each reachable member's Raft log.
    pub async fn raft_logs(&self) -> Result<Vec<LogTail>, ShopError> {
        #[derive(Deserialize)]
        struct Logs {
            nodes: Vec<LogTail>,
        }
        Ok(self.get::<Logs>("reading the Raft logs", "/v1/cluster/log").await?.nodes)
    }

    /// Opens a stream for [`Shop::cut_off`] or [`Shop::delay_members`].
    pub async fn cut_owner(&self) -> Result<CutOwner, ShopError> {
        let name = uuid::Uuid::new_v4().simple().to_string();
        // reqwest's own timeout covers the body, so it would also end the stream.
        let request = self.http.get(format!("{}/v1/stream?page={name}", self.base)).send();
        match tokio::time::timeout(TIMEOUT, request).await {
            Ok(Ok(stream)) if stream.status().is_success() => Ok(CutOwner { name, _stream: stream }),
            _ => Err(ShopError::StrategyUnavailable {
                detail:
                    "GET /v1/stream does not work, and the shop keeps a member partitioned only while it is \
                     open"
                        .into(),
            }),
        }
    }

    /// Partitions a member: all messages to and from it are dropped. Without an owner, the partition lasts
    /// until [`Shop::reconnect`].
    pub async fn cut_off(&self, member: u64, owner: Option<&CutOwner>) -> Result<(), ShopError> {
        self.arm_for(owner, &format!("raft.peer/{member}"), "error=503").await
    }

    /// Adds this latency, in whole milliseconds, to each round trip between members.
    pub async fn delay_members(&self, by: Duration, owner: Option<&CutOwner>) -> Result<(), ShopError> {
        self.arm_for(owner, Self::ROUND_TRIP, &format!("delay={}ms", by.as_millis())).await
    }

    /// Ends a member's partition.
    pub async fn reconnect(&self, member: u64) -> Result<(), ShopError> {
        self.disarm(&format!("raft.peer/{member}")).await
    }

    async fn arm_for(&self, owner: Option<&CutOwner>, point: &str, effect: &str) -> Result<(), ShopError> {
        let query = owner.map(|owner| format!("?page={}", owner.name)).unwrap_or_default();
        self.arm(&format!("{point}{query}"), effect).await
    }
}
