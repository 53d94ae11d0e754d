//! The load test: sends buyers to a shop, evaluates its behavior, and reports the result.
//!
//! Start with `drive_goose/send_buyers.rs`, in which [goose](https://book.goose.rs) sends the buyers. Apart
//! from tests, each module depends only on those below it:
//!
//! | module | what it does |
//! |---|---|
//! | `commands` | runs [`compare`], [`race`], [`run`], [`sale`] and [`throughput`] |
//! | [`report`] | renders results: tables, charts, and HTML, Markdown and JSON files |
//! | `evaluation` | evaluates thresholds and experiments, and decides the exit status |
//! | `measurements` | holds a run's counts and timings |
//! | `drive_goose` | sends the buyers through goose |
//! | [`target`] | starts the shop under test, or connects to it |
//! | [`cli`] | parses the flags |
//! | [`experiment`] | defines the experiments, and what each one tests |
//!
//! Two other crates do part of the work. `buyers` plans and judges a single round, and also backs the shop's
//! `POST /v1/rounds`. `goose-k6` runs k6 scripts.

pub mod cli;
mod commands;
mod drive_goose;
mod evaluation;
pub mod experiment;
mod measurements;
mod report;
pub mod target;

pub use self::commands::{compare, race, run, sale, throughput};
