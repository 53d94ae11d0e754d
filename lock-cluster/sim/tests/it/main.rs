//! Tests the lock cluster with random seeds and scripted scenarios, and the simulator itself with replays
//! and planted bugs.

#![allow(clippy::unwrap_used)]

mod distance;
mod pinned;
mod planted;
mod repeat;
mod scenarios;
mod seam;
mod seeds;
