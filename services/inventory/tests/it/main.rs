//! Inventory over real HTTP, on both databases.

mod absent_host;
mod after_a_pause;
mod bad_input;
mod endings;
mod events;
mod holds;
mod isolation;
mod races;
mod raft;
mod shop;
