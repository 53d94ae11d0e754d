//! Cluster membership: which members exist, and which of them vote.
//!
//! * `bootstrap` creates the first membership.
//! * `reconfiguration` adds learners and removes members, one change at a time.
//! * `learner_promotion` makes a learner a voter once it has caught up.
//! * `members` reads the membership from the log, and keeps each member's disk id and addresses up to date.

mod bootstrap;
mod learner_promotion;
mod members;
mod reconfiguration;

pub(crate) use bootstrap::Bootstrap;
pub(super) use members::cluster_of;
