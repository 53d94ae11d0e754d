//! Many seeds, and planted bugs that the checks have to find.

#![allow(clippy::unwrap_used)]

mod distance;
mod pinned;
mod planted;
mod repeat;
mod scenarios;
mod seam;
mod seeds;
