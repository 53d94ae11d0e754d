//! A poll's API types: the presenter's question, a phone's answer, and their public view.

use serde::{Deserialize, Serialize};
use service_core::problem::Problem;
use timestamp::Timestamp;
use utoipa::ToSchema;

const OPTIONS_MAX: usize = 6;

// Text limits, in characters. Each phone fetches these texts once per second.
pub(super) const ID_LEN_MAX: usize = 64;
const QUESTION_LEN_MAX: usize = 500;
const OPTION_LEN_MAX: usize = 200;
const WHY_LEN_MAX: usize = 1000;

/// The body of `PUT /v1/poll`.
#[derive(Debug, Clone, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Question {
    /// Reusing an id with the same number of options keeps the answers.
    #[schema(min_length = 1, max_length = 64)]
    pub(super) id: String,
    #[schema(min_length = 1, max_length = 500)]
    pub(super) question: String,
    /// Each has 1 to 200 characters.
    #[schema(min_items = 2, max_items = 6)]
    pub(super) options: Vec<String>,
    /// Whether further answers are rejected.
    #[serde(default)]
    pub(super) is_closed: bool,
    /// The zero-based index of the correct option. Setting it closes the poll and reveals the tally.
    pub(super) right: Option<usize>,
    /// The explanation of the result. Phones get it when the poll is closed.
    #[schema(max_length = 1000)]
    pub(super) why: Option<String>,
}

/// The body of `POST /v1/poll/answers`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PollAnswer {
    /// The id of the poll, so that a late answer does not count for the next question.
    #[schema(min_length = 1, max_length = 64)]
    pub(super) poll: String,
    /// A random client id. A later answer with the same id replaces this one.
    #[schema(min_length = 1, max_length = 64)]
    pub(super) phone: String,
    /// The index of the chosen option, from 0.
    pub(super) option: usize,
}

/// The audience size and the current poll. It is public, so it omits the phones' ids.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct AudienceView {
    /// The number of phones seen in the last two minutes, up to 2,000.
    pub(super) phones: usize,
    pub(super) poll: Option<PollView>,
    /// The result of the question that the request names in `answered`, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) result: Option<PollResult>,
}

/// The result of a poll, or of the vote on a scene.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub(crate) struct PollResult {
    /// The id of the poll, or of the scene's event.
    pub(crate) id: String,
    /// The index of the right option. For a scene, 0 is "yes" and 1 is "no".
    pub(crate) right: usize,
}

/// A poll.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct PollView {
    pub(super) id: String,
    pub(super) question: String,
    pub(super) options: Vec<String>,
    pub(super) asked_at: Timestamp,
    /// How many phones have answered, up to 2,000.
    pub(super) answered: usize,
    pub(super) is_closed: bool,
    /// The index of the right option. Null while it is not known.
    pub(super) right: Option<usize>,
    /// Null while the poll is open.
    pub(super) why: Option<String>,
    /// The number of answers for each option. Null until the right option is known.
    pub(super) tally: Option<Vec<usize>>,
}

impl Question {
    /// Whether the question accepts answers.
    pub(super) fn is_open(&self) -> bool {
        !self.is_closed && self.right.is_none()
    }

    /// Checks the text lengths and the options. Reports the first invalid field.
    pub(super) fn validate(&self) -> Result<(), Problem> {
        check_length("/id", &self.id, ID_LEN_MAX)?;
        check_length("/question", &self.question, QUESTION_LEN_MAX)?;

        if !(2..=OPTIONS_MAX).contains(&self.options.len()) {
            return Err(Problem::invalid("/options", format!("a poll must have 2 to {OPTIONS_MAX} options")));
        }
        for (index, option) in self.options.iter().enumerate() {
            check_length(&format!("/options/{index}"), option, OPTION_LEN_MAX)?;
        }

        if let Some(why) = self.why.as_ref().filter(|why| !why.is_empty()) {
            check_length("/why", why, WHY_LEN_MAX)?;
        }
        if let Some(right) = self.right {
            check_option("/right", right, self.options.len())?;
        }
        Ok(())
    }
}

/// Checks that `index` names an option. `pointer` is the field's JSON pointer, for the error.
pub(super) fn check_option(pointer: &str, index: usize, option_count: usize) -> Result<(), Problem> {
    if index >= option_count {
        return Err(Problem::invalid(
            pointer,
            format!("must be an option's index, from 0 to {}", option_count - 1),
        ));
    }
    Ok(())
}

/// Checks that `text` has 1 to `max` characters. `pointer` is the field's JSON pointer, for the error.
pub(super) fn check_length(pointer: &str, text: &str, max: usize) -> Result<(), Problem> {
    if !(1..=max).contains(&text.chars().count()) {
        return Err(Problem::invalid(pointer, format!("must be 1 to {max} characters")));
    }
    Ok(())
}
