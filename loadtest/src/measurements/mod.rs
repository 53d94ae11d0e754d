//! The data that a run collects, which `explain` and `report` consume.
//!
//! A sale or k6 script produces `stats`. `loadtest compare` produces a `comparison`, whose parts are in the
//! other modules. `surroundings` records faults and outages that the run did not cause.

pub(crate) mod build_profiles;
pub(crate) mod cell;
pub(crate) mod comparison;
pub(crate) mod conditions;
pub(crate) mod costs;
pub(crate) mod experiment_report;
pub(crate) mod lateness;
pub(crate) mod script_run;
pub(crate) mod stats;
pub(crate) mod surroundings;
pub(crate) mod threshold;
pub(crate) mod timeline;
pub(crate) mod traffic;
