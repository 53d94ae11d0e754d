//! The body of `PUT /v1/lab`. A lab is a workshop experiment that runs in a terminal. It sends its question
//! and result to the box office, so that the web page can show them.

use buyers::scene::Scene;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::experiment::Experiment;
use super::question::Question;

/// The id prefix of a poll that comes from a lab.
pub(super) const LAB_PREFIX: &str = "lab-";

/// A lab as the page displays it, in the lab's language.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LabView {
    /// The same in all updates about one question. By this id, phones recognize the question after a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<u32>,
    #[schema(example = "Lab 1: No lock")]
    title: String,
    question: String,
    guesses: Vec<String>,
    /// The result table's rows, header first. Empty until the experiment has ended.
    #[serde(default)]
    result: Vec<Vec<String>>,
    /// The explanation of the result.
    #[serde(default)]
    why: String,
    /// Whether the page shows the lock cluster's log in place of the question, while the experiment runs.
    #[serde(default)]
    shows_log: bool,
    /// Whether the experiment is running, which closes the poll.
    #[serde(default)]
    is_running: bool,
    /// The zero-based index of the guess that the experiment confirmed, or null.
    right: Option<usize>,
    /// The sales that the experiment has run step by step.
    #[serde(default)]
    scenes: Vec<LabScene>,
}

/// One finished sale of a lab.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct LabScene {
    title: String,
    /// Its `event_id`, `setup`, `columns` and `result`, as in `GET /v1/scene`. The pages get it unchanged.
    #[schema(value_type = Object)]
    scene: Map<String, Value>,
}

impl LabView {
    /// Returns the verdicts on its scenes, which the lab has had judged.
    pub(crate) fn experiments(&self) -> impl Iterator<Item = Option<Experiment>> {
        self.scenes
            .iter()
            .map(|it| Experiment::of_scene("paused-holder", &Scene::deserialize(&it.scene).ok()?))
    }

    /// Returns the id of the lab's poll, if the lab has chosen one.
    pub(super) fn poll_id(&self) -> Option<String> {
        self.id.map(|id| format!("{LAB_PREFIX}{id}"))
    }

    /// Returns the question for the audience's phones. It is open only until the experiment starts.
    pub(super) fn to_question(&self, id: String) -> Question {
        let has_ended = !self.result.is_empty() || !self.why.is_empty();
        Question {
            id,
            question: self.question.clone(),
            options: self.guesses.clone(),
            is_closed: self.is_running || self.shows_log || has_ended,
            right: self.right,
            why: Some(self.why.clone()),
        }
    }
}
