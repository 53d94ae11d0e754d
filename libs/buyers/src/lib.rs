//! Simulated buyers for a ticket shop: a burst, a retry storm, and a verdict on the result.
//!
//! The load test and the box office (`POST /v1/rounds`) share this code. A *round* is one simulated sale with
//! one concurrency control strategy. It has these steps ([`round::run`]):
//!
//! ```text
//! probe     buy one ticket, to test that the strategy is available           Shop::probe
//! prepare   create the events, and one more for the storm                    Shop::prepare
//! burst     N buyers send one purchase each, at the same moment              burst::release
//! storm     buyers who send a purchase three times at once, and buyers       storm::release
//!           whose reply is lost and who retry
//! rest      audit all events until no purchase is pending                    Shop::audit_at_rest
//! check     read every completed purchase again                              Shop::check_kept
//! judge     compare the result with what the strategy guarantees             judge::round
//! ```
//!
//! The storm has its own event with enough seats. After the burst the first event is sold out, and a purchase
//! that is rejected before it pays cannot be charged twice.
//!
//! The same seed creates the same buyers. Which of them wins the race depends on the machine.
//!
//! `loadtest` sends the burst with the goose load testing library, by passing a function to [`round::play`].
//! A [`scene`] runs two purchases step by step, and [`paused`] is a round of one such scene. Two rounds
//! partition the lock cluster's leader: [`failover`] during a sale, and [`held_lock`] while one buyer holds
//! the lock. A [`Stepper`] stops a purchase between two of its steps.

mod account;
pub mod burst;
pub mod evidence;
pub mod failover;
pub mod held_lock;
pub mod judge;
mod lock_price;
pub mod order;
pub mod paused;
pub mod plan;
mod process_group;
pub mod progress;
pub mod report;
pub mod response;
mod retries;
pub mod round;
pub mod scene;
pub mod shop;
pub mod stats;
mod stepper;
pub mod storm;
pub mod topology;

pub use account::Account;
pub use burst::{Burst, Request};
pub use evidence::{AuditedEvent, Baseline, Evidence, Kept, Race};
pub use judge::Verdict;
pub use lock_price::{LockCounters, LockTimings, LockUse};
pub use order::Order;
pub use plan::{Plan, RunId, StormPlan};
pub use process_group::ProcessGroup;
pub use progress::{Phase, Progress, RoundProgress};
pub use report::{Medians, RoundReport, SideReport, StormReport};
pub use response::{PurchaseResponse, Record};
pub use shop::{Shop, ShopError};
pub use stepper::{Services, Stepper};
