//! A lab of the workshop, as the page shows it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What the page shows of a lab, in the language of the lab.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LabView {
    #[schema(example = "Lab 1: No lock")]
    title: String,
    question: String,
    guesses: Vec<String>,
    /// The rows of a table, the heads first. Empty until the experiment has ended.
    #[serde(default)]
    result: Vec<Vec<String>>,
    /// The explanation of the result.
    #[serde(default)]
    why: String,
    /// Whether the page shows the log of the lock nodes in place of the question, while the experiment runs.
    #[serde(default)]
    shows_log: bool,
}
