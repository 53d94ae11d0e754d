//! Inspects a data directory without changing it, so that a program that hosts all members can compare their
//! directories before it starts any.

use anyhow::Context as _;

use crate::NodeConfig;
use crate::raft::storage::upgrade;
use crate::raft::{ClusterId, Identity};

/// What a member's data directory contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stored {
    /// The directory is missing or empty.
    Nothing,
    /// The member has run, but has not joined a cluster.
    NoCluster,
    /// The data of a member of this cluster.
    Member(ClusterId),
    /// The log or the identity is lost. The member cannot start.
    Incomplete,
}

impl Stored {
    /// Reads the data directory of a member. Changes nothing.
    ///
    /// # Errors
    /// The directory cannot be read, is another member's, or has an unknown format.
    pub fn read(config: &NodeConfig) -> anyhow::Result<Self> {
        let dir = &config.data_dir;
        let context = || format!("opening the data directory {}", dir.display());

        // The identity file records which member and cluster the directory belongs to.
        let Some(identity) = Identity::peek(dir, config.id).with_context(context)? else {
            let has_raft_data = dir.join("log").exists() || dir.join("snapshots").exists();
            return Ok(if has_raft_data { Self::Incomplete } else { Self::Nothing });
        };

        let is_log_lost = identity.log_begun && !Identity::has_log(dir) && !upgrade::is_unfinished(dir);
        if is_log_lost {
            return Ok(Self::Incomplete);
        }
        Ok(identity.cluster.map_or(Self::NoCluster, Self::Member))
    }
}
