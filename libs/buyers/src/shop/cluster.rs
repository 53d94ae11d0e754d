//! Reads the lock cluster's state, partitions ("cuts off") a member, and delays messages between members.
//!
//! A partition must not outlive the load test, even if that is killed. So a fault can be tied to an open
//! stream ([`FaultOwner`]): the box office removes it after the stream closes.

use std::time::Duration;

use lock_api::LogTail;
use serde::Deserialize;

use super::{REQUEST_TIMEOUT, Shop, ShopError};
use crate::topology::{ClusterView, Topology};

const STREAM_UNAVAILABLE: &str =
    "GET /v1/stream does not work, and the shop keeps a member partitioned only while it is open";

/// An open stream to the box office that owns injected faults. They end 5 seconds after it is dropped.
#[derive(Debug)]
pub struct FaultOwner {
    /// Ties a fault to the stream: both requests send it as their `page` parameter.
    name: String,
    _stream: reqwest::Response,
}

impl Shop {
    /// The fault point of [`Shop::delay_members`]. [`Shop::disarm`] ends the delay.
    pub const ROUND_TRIP: &'static str = "raft.round-trip";

    /// Returns the lock cluster's state from the box office's next poll, not from its cache.
    pub async fn cluster(&self) -> Result<ClusterView, ShopError> {
        let topology: Topology = self.get("reading the lock cluster", "/v1/topology?fresh=true").await?;
        Ok(topology.cluster)
    }

    /// Returns the leader, as the box office last saw it.
    pub async fn leader(&self) -> Result<Option<u64>, ShopError> {
        Ok(self.topology().await?.cluster.leader)
    }

    /// Returns the end of each reachable member's Raft log.
    pub async fn raft_logs(&self) -> Result<Vec<LogTail>, ShopError> {
        #[derive(Deserialize)]
        struct Logs {
            nodes: Vec<LogTail>,
        }

        let logs: Logs = self.get("reading the Raft logs", "/v1/cluster/log").await?;
        Ok(logs.nodes)
    }

    /// Opens a stream for [`Shop::cut_off`] or [`Shop::delay_members`].
    pub async fn fault_owner(&self) -> Result<FaultOwner, ShopError> {
        let name = uuid::Uuid::new_v4().simple().to_string();
        // reqwest's own timeout covers the body, so it would also end the stream.
        let request = self.http.get(format!("{}/v1/stream?page={name}", self.base)).send();
        match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
            Ok(Ok(stream)) if stream.status().is_success() => Ok(FaultOwner { name, _stream: stream }),
            _ => Err(ShopError::StrategyUnavailable { detail: STREAM_UNAVAILABLE.into() }),
        }
    }

    /// Partitions a member: all messages to and from it are dropped. Without an owner, the partition lasts
    /// until [`Shop::reconnect`].
    pub async fn cut_off(&self, member: u64, owner: Option<&FaultOwner>) -> Result<(), ShopError> {
        self.arm_with_owner(owner, &format!("raft.peer/{member}"), "error=503").await
    }

    /// Adds this latency, in whole milliseconds, to each round trip between members.
    pub async fn delay_members(
        &self,
        latency: Duration,
        owner: Option<&FaultOwner>,
    ) -> Result<(), ShopError> {
        self.arm_with_owner(owner, Self::ROUND_TRIP, &format!("delay={}ms", latency.as_millis())).await
    }

    /// Ends a member's partition.
    pub async fn reconnect(&self, member: u64) -> Result<(), ShopError> {
        self.disarm(&format!("raft.peer/{member}")).await
    }

    /// Like [`Shop::arm`], but ties the fault to the owner's stream, if there is an owner.
    async fn arm_with_owner(
        &self,
        owner: Option<&FaultOwner>,
        point: &str,
        effect: &str,
    ) -> Result<(), ShopError> {
        // `arm` puts the point at the end of its URL, so a query can be appended to it.
        let query = owner.map_or_default(|owner| format!("?page={}", owner.name));
        self.arm(&format!("{point}{query}"), effect).await
    }
}
