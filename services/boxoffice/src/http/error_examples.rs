//! Describes error bodies in the OpenAPI document: their schema, and an example of each kind.
//!
//! A response's description names its kinds, as in "`sold-out` with `lines`". Each example is derived from
//! the kind's row in `domain/problems.md`, so a handler needs no examples of its own.

use serde_json::json;
use service_core::problem::FieldError;
use ticketing_types::inventory::ShortLine;
use ticketing_types::{ProblemKind, Strategy};
use utoipa::openapi::example::{Example, ExampleBuilder};
use utoipa::openapi::{Content, ContentBuilder, Ref};

use crate::domain::problems::Explanation;

/// An error, as problem details (RFC 9457). Some types have additional fields.
#[derive(utoipa::ToSchema)]
#[expect(dead_code, reason = "only describes what `service_core::problem::Problem` writes")]
pub(super) struct Problem {
    /// The error's stable identifier, and the URL of its explanation.
    r#type: String,
    /// A short summary of the error type.
    title: String,
    /// The HTTP status code.
    status: u16,
    /// A human-readable explanation. Its wording depends on the request, and differs from the examples.
    detail: Option<String>,
    /// The path of the request, or of the purchase.
    instance: Option<String>,
    /// For `invalid-request`: the invalid fields.
    errors: Option<Vec<FieldError>>,
    /// For `sold-out`: the events in the cart that have too few free seats.
    lines: Option<Vec<ShortLine>>,
    /// For `unknown-strategy` and `unknown-fault-point`: the valid names.
    known: Option<Vec<String>>,
    /// True on a 503 if retries will fail until the shop is reconfigured, for example because the strategy
    /// needs a server that is not configured.
    permanent: Option<bool>,
    /// `unknown` if the request may have been executed. Retry it unchanged to find out.
    outcome: Option<String>,
    /// The purchase that was rejected, or is still in progress.
    purchase_id: Option<String>,
    /// A valid request to the same path, as a curl command for bash or zsh.
    example: Option<String>,
    /// What to do about a stored rejection, which every retry with the same idempotency key gets again.
    note: Option<String>,
}

/// Returns the body of an error response, with an example of each kind that its description names.
pub(super) fn content(description: &str) -> Content {
    // Every second piece is between backticks.
    let quoted_words = description.split('`').skip(1).step_by(2);
    let examples = quoted_words.filter_map(example);

    // The keys are sorted, and Swagger UI preselects the first. The numbers keep the description's order.
    let numbered =
        examples.zip(1..).map(|(example, number)| (format!("{number:02}-{}", example.summary), example));
    ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem"))).examples_from_iter(numbered).build()
}

/// Builds the example of the error with this slug, such as `sold-out`. Returns `None` for a word that names
/// no error.
fn example(slug: &str) -> Option<Example> {
    let Explanation { status, meaning, advice } = Explanation::find(slug)?;
    let problem = match ProblemKind::from_slug(slug) {
        Some(kind) => sample_problem(kind),
        None => service_core::problem::Problem::new(status.parse().ok()?, slug.to_owned()),
    };

    let first_sentence = meaning.split_inclusive(". ").next()?.trim_end().replace('`', "");
    let body = problem.detail(first_sentence).to_json();
    Some(ExampleBuilder::new().summary(slug).description(advice).value(Some(body)).build())
}

/// Returns an error of this kind. The most common additional fields get sample values.
fn sample_problem(kind: ProblemKind) -> service_core::problem::Problem {
    let problem = kind.problem();
    match kind {
        ProblemKind::InvalidRequest => service_core::problem::Problem::invalid(
            "",
            "an id must be 1 to 64 characters from a-z, 0-9 and -",
        ),
        ProblemKind::SoldOut => problem.with(
            "lines",
            json!([{"event_id": "example-gala", "requested": 4, "available": 3, "may_return": false}]),
        ),
        ProblemKind::UnknownStrategy => problem.with("known", Strategy::ALL),
        ProblemKind::StrategyUnavailable => problem.with(service_core::problem::PERMANENT, true),
        ProblemKind::OutcomeUnknown => problem.with_unknown_outcome(),
        _ => problem,
    }
}
