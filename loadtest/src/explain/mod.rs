//! Puts the judge's verdict into words. Nothing here can change a verdict: see [`buyers::judge`].
//!
//! `sale`, `costs`, `comparison` and `script` each write an `explanation`, including the run's `caveats`. The
//! `conclusion` holds it together with the verdict.

pub(crate) mod caveats;
pub(crate) mod comparison;
pub(crate) mod conclusion;
pub(crate) mod costs;
pub(crate) mod explanation;
pub(crate) mod sale;
pub(crate) mod script;
pub(crate) mod suggested_command;
