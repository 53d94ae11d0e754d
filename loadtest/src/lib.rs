//! The load test: sends buyers to a shop, evaluates its behavior, and reports the result.
//!
//! ```text
//! plan ─▶ send ─▶ Evidence ─▶ judge ─▶ Verdict ─▶ explain ─▶ report
//! ```
//!
//! Start with `send/send_buyers.rs`, in which [goose](https://book.goose.rs) sends the buyers. The evidence
//! and the judge are in the crate `buyers`, which also backs the shop's `POST /v1/rounds`. `goose-k6` runs k6
//! scripts. Apart from tests, each module depends only on those below it:
//!
//! | module | what it does |
//! |---|---|
//! | [`race`] | looks for a race in the user's own shop, with its own cases and findings |
//! | `commands` | runs [`compare`], [`run`], [`sale`] and [`throughput`] |
//! | `report` | renders results: tables, charts, and HTML, Markdown and JSON files |
//! | `explain` | puts the judge's verdict into words |
//! | `send` | sends the buyers through goose |
//! | `plan` | turns the flags into an experiment's sides, or a sale's schedule |
//! | `measurements` | holds a run's counts and timings, and measures its thresholds |
//! | [`target`] | starts the shop under test, or connects to it |
//! | [`cli`] | parses the flags |
//! | [`experiment`] | defines the experiments, and what each one tests |

pub mod cli;
mod commands;
pub mod experiment;
mod explain;
mod measurements;
mod plan;
pub mod race;
mod report;
mod send;
pub mod target;

pub use self::commands::{compare, run, sale, throughput};
