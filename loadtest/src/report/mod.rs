//! The result of `loadtest compare`, and the ways to show it. A module uses only those below it:
//!
//! | module | what it does |
//! |---|---|
//! | `files` | writes `report.json`, with all numbers, and `report.html` |
//! | `html` | the page |
//! | `table`, `summary` | the details and the main result, for the terminal |
//! | `text` | the cells and the lines that both need |
//! | `comparison` | the result |
//! | `timeline`, `profiles` | two of its parts |

mod comparison;
mod files;
mod html;
mod profiles;
mod summary;
mod table;
mod text;
mod timeline;

pub use comparison::{Comparison, ExperimentReport, SideReport};
pub use files::write;
pub use profiles::Profiles;
pub use summary::summary;
pub use table::{experiment, table};
pub use text::wrap;
pub use timeline::{Sale, Timeline};
