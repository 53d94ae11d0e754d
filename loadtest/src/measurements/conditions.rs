//! [`Conditions`]: the shop that a run used, and what may have disturbed it.

use serde::Serialize;

use super::build_profiles::Profiles;
use super::lateness::Lateness;
use super::surroundings::Surroundings;

/// A comparison's `report.json` has some of these fields.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Conditions {
    /// For example "a new shop on SQLite".
    pub(crate) shop: String,
    /// The same for a heading, such as "SQLite".
    #[serde(skip)]
    pub(crate) short_name: String,
    pub(crate) profiles: Profiles,
    pub(crate) surroundings: Surroundings,
    /// How late the load generator has been, over all rounds.
    #[serde(skip)]
    pub(crate) lateness: Lateness,
    /// Whether a signal or a controller ended the run early.
    #[serde(skip)]
    pub(crate) was_stopped: bool,
}
