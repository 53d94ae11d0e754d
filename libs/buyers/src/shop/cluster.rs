//! Reads which member leads the lock cluster, and cuts a member off from the others.
//!
//! A cut must not outlive the load test, even if that is killed. So it is made as the shop's page makes it: in the name of an
//! open stream. The front door itself ends the cut 5 seconds after that stream has closed.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{Shop, ShopError, TIMEOUT};

/// The lock cluster, as the front door has last seen it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Cluster {
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    pub(crate) voters: usize,
    /// The leader and the voters that answer it. A shop before 0.3.0 does not say.
    pub(crate) connected_ids: Option<Vec<u64>>,
    /// The members that the front door knows.
    pub(crate) nodes: Vec<IgnoredAny>,
}

impl Cluster {
    pub(crate) fn connected(&self) -> usize {
        self.connected_ids.as_ref().map_or(0, Vec::len)
    }
}

/// An open stream of the front door. The cuts in its name last until it is dropped, and 5 seconds more.
#[derive(Debug)]
pub(crate) struct CutOwner {
    name: String,
    _stream: reqwest::Response,
}

impl Shop {
    /// Waits for the front door's next look at the lock cluster, and returns it.
    pub(crate) async fn cluster(&self) -> Result<Cluster, ShopError> {
        #[derive(Deserialize)]
        struct Topology {
            cluster: Cluster,
        }
        Ok(self.get::<Topology>("reading the lock cluster", "/v1/topology?fresh=true").await?.cluster)
    }

    pub(crate) async fn cut_owner(&self) -> Result<CutOwner, ShopError> {
        let name = uuid::Uuid::new_v4().simple().to_string();
        // A timeout of the request would also end the stream.
        let request = self.http.get(format!("{}/v1/stream?page={name}", self.base)).send();
        match tokio::time::timeout(TIMEOUT, request).await {
            Ok(Ok(stream)) if stream.status().is_success() => Ok(CutOwner { name, _stream: stream }),
            _ => Err(ShopError::StrategyUnavailable {
                detail:
                    "GET /v1/stream does not work, and the shop keeps a member cut off only while it is open"
                        .into(),
            }),
        }
    }

    /// Makes all members drop their messages to and from this one.
    pub(crate) async fn cut_off(&self, member: u64, owner: &CutOwner) -> Result<(), ShopError> {
        let url = format!("{}/v1/faults/raft.peer/{member}?page={}", self.base, owner.name);
        let request = || self.authorize(self.http.put(&url)).json(&json!({ "effect": "error=503" }));
        self.call::<IgnoredAny>("cutting off the leader", request).await.map(drop)
    }

    pub(crate) async fn reconnect(&self, member: u64) -> Result<(), ShopError> {
        let url = format!("{}/v1/faults/raft.peer/{member}", self.base);
        match self.call("reconnecting a member", || self.authorize(self.http.delete(&url))).await {
            // The success has no body to read.
            Err(ShopError::Refused { status: 204, .. }) => Ok(()),
            result => result,
        }
    }
}
