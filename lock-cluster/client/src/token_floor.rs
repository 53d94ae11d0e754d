//! [`TokenFloor`]: the fencing token that a new session asks the cluster to exceed.

use lock_core::limits::CLIENT_TOKEN_FLOOR_MAX;

/// The highest fencing token that a client has seen.
///
/// The cluster may reject a token above [`CLIENT_TOKEN_FLOOR_MAX`], such as one from a damaged row. It is
/// stored separately, so that dropping it keeps the floor that the other rows need.
#[derive(Debug, Default)]
pub(crate) struct TokenFloor {
    within_limit: u64,
    above_limit: u64,
    last_rejected: u64,
}

impl TokenFloor {
    /// Returns the floor, or 0 if there is none.
    pub(crate) fn get(&self) -> u64 {
        self.within_limit.max(self.above_limit)
    }

    /// Raises the floor to `token`. Returns `false`, and does nothing, if the cluster has just rejected it.
    pub(crate) fn raise(&mut self, token: u64) -> bool {
        if token <= CLIENT_TOKEN_FLOOR_MAX {
            self.within_limit = self.within_limit.max(token);
        } else if token == self.last_rejected {
            return false;
        } else {
            self.above_limit = self.above_limit.max(token);
        }
        true
    }

    /// Drops a floor that the cluster has rejected.
    pub(crate) fn drop_rejected(&mut self, floor: u64) {
        self.last_rejected = floor;
        self.above_limit = 0;
    }
}
