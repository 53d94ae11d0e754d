//! The load test: buyers against a running shop, counted and judged.
//!
//! The crate `buyers` decides what a round is and what its result means. `POST /v1/rounds` of the front door uses it, too.
//! A module uses only those in the rows below it:
//!
//! | module | what it does |
//! |---|---|
//! | [`compare`] | the rounds of the experiments |
//! | [`race`] | looks for a race in the user's own shop, with the script `own-shop.js` |
//! | [`run`] | a k6 script; the crate `goose-k6` runs it, and [`compare`] can audit it |
//! | [`sale`] | a steady arrival of buyers |
//! | [`throughput`] | purchases per second of one or two `last-ticket` programs |
//! | `goose_report` | the reports of a sale or a script |
//! | [`report`] | the tables, `report.json` and `report.html` of a comparison, and the page of a sale or a script |
//! | `figures` | what a sale or a script has measured |
//! | `claim` | the report files of a run, from its start to its end |
//! | `traffic` | the arrivals of the experiment `traffic`, and its figures at each rate |
//! | `plans` | the sides of each experiment, and the one setting in which they differ |
//! | [`target`] | the shop that is measured |
//! | `attack` | lets [goose](https://book.goose.rs) send the buyers |
//! | `script` | the TOML script of a sale |
//! | `threshold` | a limit that a sale must keep |
//! | `conclusion` | the one result of a run, which the exit status, the terminal and the reports show |
//! | [`cli`] | the flags |
//! | [`experiment`] | the experiments, and what each one tests |
//! | `parse`, `quiet`, `wrap` | read the values of flags, filter the lines of goose, and break our own lines |

mod attack;
mod claim;
pub mod cli;
pub mod compare;
mod conclusion;
pub mod experiment;
mod figures;
mod goose_report;
mod parse;
mod plans;
mod quiet;
pub mod race;
pub mod report;
pub mod run;
pub mod sale;
mod script;
pub mod target;
mod threshold;
pub mod throughput;
mod traffic;
mod wrap;
