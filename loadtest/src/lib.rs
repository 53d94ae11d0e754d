//! The load test: buyers against a running shop, counted and judged.
//!
//! The crate `buyers` decides what a round is and what its result means. `POST /v1/rounds` of the front door uses it, too.
//!
//! | module | what it does |
//! |---|---|
//! | [`cli`] | the flags; `parse` reads their values |
//! | [`compare`] | rounds of the experiments, in which all buyers send at the same moment |
//! | [`experiment`] | the five experiments, and the one setting that each changes |
//! | [`run`] | a k6 script; the crate `goose-k6` runs it, and [`compare`] can audit it |
//! | [`sale`] | a steady arrival of buyers, with a TOML `script` and each `threshold` |
//! | `attack` | lets [goose](https://book.goose.rs) send the buyers; `quiet` filters its lines |
//! | [`throughput`] | purchases per second of one or two `last-ticket` programs |
//! | [`target`] | the shop that is measured |
//! | [`report`] | the tables, `report.json` and `report.html` |

mod attack;
pub mod cli;
pub mod compare;
pub mod experiment;
mod parse;
mod plans;
mod quiet;
pub mod report;
pub mod run;
pub mod sale;
mod script;
pub mod target;
mod threshold;
pub mod throughput;
