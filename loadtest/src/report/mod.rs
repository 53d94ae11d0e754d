//! Renders a run's results, in the terminal and in files. Each module depends only on those below it:
//!
//! | module | what it does |
//! |---|---|
//! | `sale` | formats a sale's summary for the terminal |
//! | `goose_files` | writes the files that goose's options request, such as `--report-file` |
//! | `comparison` | renders the tables, `report.json` and `report.html` of `loadtest compare` |
//! | `costs` | renders the table of `loadtest sale --strategies` |
//! | `script` | renders the table and the JSON of `loadtest compare --script` |
//! | `single_run` | renders a sale or k6 script as HTML and Markdown |
//! | `scoreboard` | builds the headline numbers at the top of both HTML reports |
//! | `charts` | draws the charts in both HTML reports |
//! | `last_complete` | keeps a comparison's previous report until the new one is complete |
//! | `reserved_files` | ensures that a failed run leaves no stale report |
//! | `conclusion` | renders the verdict and its explanation |
//! | `colors` | highlights a summary in a terminal |
//! | `host_path` | maps a path in a container to the host |
//! | `markdown` | renders Markdown's tables and escapes |
//! | `style` | provides the style sheet |
//! | `wrap` | wraps text for the terminal |

mod charts;
mod colors;
mod comparison;
mod conclusion;
mod costs;
pub(crate) mod goose_files;
mod host_path;
pub(crate) mod last_complete;
mod markdown;
pub(crate) mod reserved_files;
pub(crate) mod sale;
mod scoreboard;
pub(crate) mod script;
mod single_run;
mod style;
pub(crate) mod wrap;

pub(crate) use self::colors::Colors;
pub(crate) use self::comparison::details::{cost_note, experiment, table};
pub(crate) use self::comparison::{contents, files, terminal_summary};
pub(crate) use self::host_path::host_path;
pub(crate) use self::wrap::wrap;
