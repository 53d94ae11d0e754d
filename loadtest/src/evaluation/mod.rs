//! Turns the measurements of a run into its verdict and its exit status.
//!
//! `threshold` judges the limits of a sale, and `comparison` the experiments and `--max-p99-ms`. Their checks
//! become one `conclusion`, which a `story` explains in plain words, from the `facts` of the run. Whether the
//! shop has kept its promises in a single round is decided earlier, by [`buyers::judge`].

pub(crate) mod caveats;
pub(crate) mod comparison;
pub(crate) mod conclusion;
pub(crate) mod explanation;
pub(crate) mod k6_outcome;
pub(crate) mod suggested_command;
pub(crate) mod threshold;
