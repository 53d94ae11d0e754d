//! The result of `loadtest compare`, and the ways to show it. A module uses only those below it:
//!
//! | module | what it does |
//! |---|---|
//! | `files` | writes `report.json`, with all numbers, and `report.html` |
//! | `html` | the page, and that of a sale or a script |
//! | `markdown`, `run` | the Markdown of a sale or a script, and what it shares with the page |
//! | `checks` | the conclusion, which decides the exit status |
//! | `story` | what has happened, in plain words |
//! | `table` | the details, as text |
//! | `finding`, `curve` | the question and the answer of each experiment, and those of `traffic` |
//! | `summary` | the table with the main result |
//! | `text` | the cells that these need |
//! | `comparison` | the result |
//! | `timeline`, `profiles` | two of its parts |

mod charts;
mod comparison;
mod conclusion;
pub(crate) mod goose_files;
pub(crate) mod reserved_files;
mod single_run;
mod wrap;

pub(crate) use self::comparison::details::audit_of_sale;
pub use self::comparison::details::{experiment, table};
pub use self::comparison::summary::summary;
pub use self::comparison::write;
pub(crate) use self::comparison::{contents, files};
pub(crate) use self::single_run::RunReport;
pub use crate::measurements::build_profiles::Profiles;
pub use crate::measurements::comparison::{Comparison, ExperimentReport, SideReport};
pub use crate::measurements::timeline::{Sale, Timeline};

pub use self::wrap::wrap;
pub use crate::measurements::traffic::{Curve, Estimate, Measured, Point};
