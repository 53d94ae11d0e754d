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

mod checks;
mod comparison;
mod curve;
mod files;
mod finding;
mod html;
mod markdown;
mod profiles;
mod run;
mod story;
mod summary;
mod table;
mod text;
mod timeline;

pub use comparison::{Comparison, ExperimentReport, SideReport};
pub use files::write;
pub(crate) use files::{contents, files};
pub use profiles::Profiles;
pub(crate) use run::RunReport;
pub use summary::summary;
pub(crate) use table::audit_of_sale;
pub use table::{experiment, table};
pub use timeline::{Sale, Timeline};

pub use crate::traffic::{Curve, Estimate, Measured, Point};
pub use crate::wrap::wrap;
