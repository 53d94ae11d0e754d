//! Shows the result of a run, in the terminal and in files. A module uses only those in the rows below it:
//!
//! | module | what it does |
//! |---|---|
//! | `goose_files` | writes the files that goose's options ask for, such as `--report-file` |
//! | `comparison` | the tables, `report.json` and `report.html` of `loadtest compare` |
//! | `single_run` | the page and the Markdown of a sale or of a k6 script |
//! | `scoreboard` | the large numbers on the first screen of both pages |
//! | `charts` | draws the charts of both pages |
//! | `reserved_files` | makes sure that a failed run leaves no old report |
//! | `conclusion` | shows the verdict and the story |
//! | `colors` | highlights a summary in a terminal |
//! | `host_path` | the path of a report outside its container |
//! | `style` | the style sheet of all pages |
//! | `wrap` | breaks sentences into lines |

mod charts;
mod colors;
mod comparison;
mod conclusion;
pub(crate) mod goose_files;
mod host_path;
pub(crate) mod reserved_files;
mod scoreboard;
mod single_run;
mod style;
pub(crate) mod wrap;

pub(crate) use self::colors::Colors;
pub(crate) use self::comparison::details::audit_of_sale;
pub use self::comparison::details::{experiment, table};
pub use self::comparison::summary::summary;
pub use self::comparison::write;
pub(crate) use self::comparison::{contents, ending, files};
pub(crate) use self::host_path::host_path;
pub use self::wrap::wrap;
pub use crate::measurements::build_profiles::Profiles;
pub use crate::measurements::comparison::{Comparison, ExperimentReport, SideReport};
pub use crate::measurements::surroundings::Surroundings;
pub use crate::measurements::timeline::{Sale, Timeline};
pub use crate::measurements::traffic::{Curve, Estimate, Measured, Point};
