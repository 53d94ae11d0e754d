//! The ids of data directories and of clusters. Both are random UUIDs, so that none is ever used twice.

use derive_more::Display;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The id of a data directory. A member that restarts with an empty directory gets a new one, which tells its
/// peers that it has lost its votes and log entries.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskId(pub(super) Uuid);

/// The id of a cluster, chosen at bootstrap. Members of different clusters reject each other's connections.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterId(pub(super) Uuid);

impl DiskId {
    pub(crate) fn new() -> Self {
        Self(Uuid::new_v4())
    }
}

impl ClusterId {
    pub(crate) fn new() -> Self {
        Self(Uuid::new_v4())
    }

    /// Creates a fixed id, for simulations.
    pub fn from_u128(number: u128) -> Self {
        Self(Uuid::from_u128(number))
    }
}
