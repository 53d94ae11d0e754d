//! What a run has measured. `judge` and `report` read these values.
//!
//! A sale or a k6 script has `figures`. `loadtest compare` has a `comparison`, whose parts are in the other
//! modules. Both note their `surroundings`.

pub(crate) mod build_profiles;
pub(crate) mod comparison;
pub(crate) mod stats;
pub(crate) mod surroundings;
pub(crate) mod timeline;
pub(crate) mod traffic;
