//! Inventory over real HTTP, on both databases.

mod bad_input;
mod events;
mod hold_lifecycle;
mod holds;
mod isolation;
mod paused_holder;
mod queue;
mod races;
mod raft;
mod shop;
mod vanished_host;
