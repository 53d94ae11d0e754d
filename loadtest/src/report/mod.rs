//! The result of `loadtest compare`, and the ways to show it. A module uses only those below it:
//!
//! | module | what it does |
//! |---|---|
//! | `files` | writes `report.json`, with all numbers, and `report.html` |
//! | `html` | the page |
//! | `checks` | the conclusion, which decides the exit status |
//! | `table` | the details, as text |
//! | `finding` | the question and the answer of each experiment |
//! | `summary` | the table with the main result |
//! | `text` | the cells and the lines that these need |
//! | `comparison` | the result |
//! | `timeline`, `profiles` | two of its parts |

mod checks;
mod comparison;
mod files;
mod finding;
mod html;
mod profiles;
mod summary;
mod table;
mod text;
mod timeline;

pub use comparison::{Comparison, ExperimentReport, SideReport};
pub use files::write;
pub(crate) use files::{contents, files};
pub(crate) use finding::line;
pub use profiles::Profiles;
pub use summary::summary;
pub(crate) use table::details;
pub use table::{experiment, table};
pub use text::wrap;
pub use timeline::{Sale, Timeline};
