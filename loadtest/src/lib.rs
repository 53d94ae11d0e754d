//! The load test: sends buyers to a shop, judges what the shop has done, and reports the result.
//!
//! Start with `drive_goose/send_buyers.rs`, in which [goose](https://book.goose.rs) sends the buyers. Apart
//! from tests, a module uses only those in the rows below its own:
//!
//! | module | what it does |
//! |---|---|
//! | `commands` | runs [`compare`], [`race`], [`run`], [`sale`] and [`throughput`] |
//! | [`report`] | shows a result: tables, charts, and files in HTML, Markdown and JSON |
//! | `judge` | judges thresholds and experiments, and decides the exit status |
//! | `measurements` | holds the counts and the times of a run |
//! | `drive_goose` | lets goose send the buyers |
//! | [`target`] | starts the shop that is measured, or connects to it |
//! | [`cli`] | reads the flags |
//! | [`experiment`] | names the experiments, and what each one tests |
//!
//! Two other crates do a part of the work. `buyers` plans and judges a single round, also for the shop's
//! `POST /v1/rounds`. `goose-k6` runs k6 scripts.

pub mod cli;
mod commands;
mod drive_goose;
mod evaluation;
pub mod experiment;
mod measurements;
pub mod report;
pub mod target;

pub use self::commands::{compare, race, run, sale, throughput};
