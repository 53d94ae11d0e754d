//! [`Rejection`]: carries an error from inventory, billing or a lock through the saga to the buyer.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use service_core::problem::{Failure, Problem};
use ticketing_types::ProblemKind;

/// How long a buyer should wait before retrying after a transient rejection.
const TRANSIENT_RETRY_AFTER: Duration = Duration::from_secs(1);

/// Why a step was rejected: the slug, detail and extension members of the service's [`Problem`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Rejection {
    /// The problem's type, such as `sold-out`.
    #[serde(rename = "reason")]
    pub slug: String,
    pub detail: String,
    /// The problem's other JSON fields, such as the cart lines that lack seats.
    #[serde(flatten)]
    pub members: Map<String, Value>,
    /// Whether and when a retry can help. It is not serialized, because a saga stores only final rejections.
    #[serde(skip, default = "final_failure")]
    pub failure: Failure,
}

impl Rejection {
    /// Creates a final rejection.
    pub fn new(slug: &str, detail: &str) -> Self {
        Self {
            slug: slug.to_owned(),
            detail: detail.to_owned(),
            members: Map::new(),
            failure: final_failure(),
        }
    }

    pub(crate) fn of_kind(kind: ProblemKind, detail: &str) -> Self {
        Self::new(kind.slug(), detail)
    }

    /// Creates a transient rejection: nothing was done, and a retry may succeed shortly.
    pub(crate) fn transient(kind: ProblemKind, detail: &str) -> Self {
        Self { failure: Failure::Later(TRANSIENT_RETRY_AFTER), ..Self::of_kind(kind, detail) }
    }

    /// Adds the detail and the members to the buyer's error.
    pub(crate) fn add_details_to(&self, mut problem: Problem) -> Problem {
        for (name, value) in &self.members {
            problem = problem.with(name, value);
        }
        problem.detail(&self.detail)
    }

    /// Returns `None` for a slug that only another release knows.
    pub(crate) fn kind(&self) -> Option<ProblemKind> {
        ProblemKind::from_slug(&self.slug)
    }
}

impl From<Problem> for Rejection {
    fn from(problem: Problem) -> Self {
        Self {
            slug: problem.slug.to_string(),
            detail: problem.detail.clone().unwrap_or_default(),
            members: problem.extensions.clone(),
            failure: problem.failure(),
        }
    }
}

/// The [`Failure`] of a rejection that a retry cannot change.
fn final_failure() -> Failure {
    Failure::Rejected
}
