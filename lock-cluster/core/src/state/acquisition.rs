//! An acquisition: one request for locks, and its outcome.
//!
//! It is *active* while it waits for or holds its locks. Afterwards its result is kept, so that a retry after
//! a lost reply gets that result instead of a second grant.

use serde::{Deserialize, Serialize};

use crate::event::EndReason;
use crate::id::{Delivery, FencingToken};
use crate::name::LockNames;
use crate::reply::AcquireStatus;
use crate::time::ClusterTime;

use super::queue::Arrival;

/// What a session stores under one acquire id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Acquisition {
    /// The acquisition is in the queues of all its locks.
    Active(Active),
    /// The acquisition has ended. The names are kept to recognize a retry.
    Finished { names: LockNames, reason: EndReason },
    /// A tombstone: the release overtook the acquire. If the acquire still arrives, it must get no lock,
    /// because the client no longer wants it.
    Closed,
}

/// An acquisition that waits for its locks or holds them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Active {
    pub(super) names: LockNames,
    pub(super) arrival: Arrival,
    pub(super) deliveries: Deliveries,
    pub(super) phase: Phase,
}

/// A request's deliveries that have not been abandoned. Retries add to them; see [`Delivery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Deliveries {
    Known(Vec<Delivery>),
    /// There were too many deliveries to track, so the request can no longer be abandoned. A release or
    /// the end of its session still ends it.
    Many,
}

impl Deliveries {
    /// The most deliveries tracked per request, so that retries cannot grow the state without limit.
    const KNOWN_MAX: usize = 8;

    /// Records a delivery. A duplicate counts once.
    pub(super) fn add(&mut self, delivery: Delivery) {
        match self {
            Self::Known(known) if known.contains(&delivery) => {}
            Self::Known(known) if known.len() < Self::KNOWN_MAX => known.push(delivery),
            Self::Known(_) => *self = Self::Many,
            Self::Many => {}
        }
    }

    /// Returns the tracked deliveries, or none if there were too many.
    pub(super) fn known(&self) -> &[Delivery] {
        match self {
            Self::Known(known) => known,
            Self::Many => &[],
        }
    }

    /// Removes a delivery and returns whether none is left.
    pub(super) fn abandon(&mut self, delivery: Delivery) -> bool {
        match self {
            Self::Known(known) => {
                known.retain(|other| *other != delivery);
                known.is_empty()
            }
            Self::Many => false,
        }
    }
}

/// Whether an active acquisition has its locks yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    /// The wait times out when the cluster time is later than `until`.
    Waiting { until: ClusterTime },
    /// The acquisition has held all its locks since `at`.
    Granted { fencing_token: FencingToken, at: ClusterTime },
}

impl Acquisition {
    /// Returns the reply to this request or a retry of it.
    pub(super) fn response(&self) -> AcquireStatus {
        match self {
            Self::Active(Active { phase: Phase::Waiting { .. }, .. }) => AcquireStatus::Queued,
            Self::Active(Active { phase: Phase::Granted { fencing_token, .. }, names, .. }) => {
                AcquireStatus::Granted { fencing_token: *fencing_token, names: names.clone() }
            }
            Self::Finished { reason, .. } => AcquireStatus::Ended(*reason),
            Self::Closed => AcquireStatus::Ended(EndReason::Released),
        }
    }

    /// Whether this can be discarded once acknowledged. A broken acquisition cannot, because the client must
    /// first learn that it lost the locks.
    pub(super) fn is_forgettable(&self) -> bool {
        !matches!(self, Self::Active(_)) && !self.is_broken()
    }

    /// Whether an administrator took the locks away, and the client has not yet released them.
    pub(super) fn is_broken(&self) -> bool {
        matches!(self, Self::Finished { reason: EndReason::Broken, .. })
    }

    /// Marks the acquisition as ended for `reason`. A tombstone stays a tombstone.
    pub(super) fn into_finished(self, reason: EndReason) -> Self {
        match self {
            Self::Active(Active { names, .. }) | Self::Finished { names, .. } => {
                Self::Finished { names, reason }
            }
            Self::Closed => Self::Closed,
        }
    }

    /// Whether a request for `names` can be a retry of this one.
    pub(super) fn matches_names(&self, names: &LockNames) -> bool {
        match self {
            Self::Active(Active { names: own_names, .. }) | Self::Finished { names: own_names, .. } => {
                own_names.same_set(names)
            }
            Self::Closed => true,
        }
    }
}
