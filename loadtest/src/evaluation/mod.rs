//! Turns a run's measurements into a verdict and an exit status.
//!
//! `threshold` evaluates a sale's thresholds, and `comparison` the experiments and `--max-p99-ms`. Their
//! checks are combined into one `conclusion`. An `explanation` describes it in prose, including the run's
//! `caveats`. Whether a single round met its strategy's guarantees is decided earlier, by [`buyers::judge`].

pub(crate) mod caveats;
pub(crate) mod comparison;
pub(crate) mod conclusion;
pub(crate) mod explanation;
pub(crate) mod k6_outcome;
pub(crate) mod suggested_command;
pub(crate) mod threshold;
