//! [`Verdict`]: the result of a round, a side, a threshold or a whole run.

use serde::{Deserialize, Serialize};
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};

/// A verdict. Several rounds together get the greatest of theirs, in this order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The shop cannot run this.
    #[default]
    Skipped,
    /// There was no damage, but that proves nothing.
    #[serde(alias = "race not reproduced")]
    Untested,
    /// A protection held in a race, or a threshold was met.
    Pass,
    /// The run did not finish.
    Incomplete,
    /// Evidence is missing.
    Unknown,
    /// There was damage that the settings do not claim to prevent.
    #[serde(alias = "race reproduced")]
    Damage,
    /// A guarantee was violated, or a threshold was missed.
    Fail,
}

impl Verdict {
    /// Returns the name in the terminal, and in a run's `result`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Skipped => "skipped",
            Self::Untested => "untested",
            Self::Pass => "pass",
            Self::Incomplete => "incomplete",
            Self::Unknown => "unknown",
            Self::Damage => "damage",
            Self::Fail => "fail",
        }
    }

    /// Returns the name in the JSON of a round or a side.
    pub fn round_name(self) -> &'static str {
        match self {
            Self::Untested => "race not reproduced",
            Self::Damage => "race reproduced",
            other => other.name(),
        }
    }

    /// Whether this verdict always gives `sale` and `compare` a non-zero exit status.
    pub fn is_problem(self) -> bool {
        matches!(self, Self::Fail | Self::Unknown | Self::Incomplete)
    }

    /// Whether a race took place, and its result is known.
    pub fn is_tested(self) -> bool {
        matches!(self, Self::Pass | Self::Damage | Self::Fail)
    }
}

/// Serializes a verdict by its [`Verdict::round_name`].
pub fn round_names<S: serde::Serializer>(verdict: &Verdict, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(verdict.round_name())
}

// The API has only verdicts on rounds.
impl utoipa::PartialSchema for Verdict {
    fn schema() -> RefOr<Schema> {
        let verdicts = [Self::Skipped, Self::Pass, Self::Untested, Self::Unknown, Self::Damage, Self::Fail];
        let description = "The verdict on a round. `race reproduced` is damage that the settings do not \
                           claim to prevent. `race not reproduced` means no damage, but either no buyers \
                           competed, or the settings guarantee nothing.";
        let schema = ObjectBuilder::new().schema_type(Type::String).description(Some(description));
        schema.enum_values(Some(verdicts.map(Self::round_name))).into()
    }
}

impl utoipa::ToSchema for Verdict {
    fn name() -> std::borrow::Cow<'static, str> {
        "StrategyVerdict".into()
    }
}
