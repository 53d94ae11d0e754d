//! Compares the errors in an OpenAPI document with those that a service can return.
//!
//! An error response (a [`Problem`]) is identified by its HTTP status and its *slug*, such as `sold-out`.

use std::collections::BTreeSet;

use serde_json::Value;
use service_core::problem::Problem;

/// The status and slug of the errors that every service can return.
const COMMON_PROBLEMS: [(u16, &str); 2] = [(400, "invalid-request"), (503, "outcome-unknown")];

/// Checks that a document names exactly the errors that a service can return.
///
/// `own_problems` has one of each of the service's own errors. `other_problems` has the status and slug of
/// those that originate elsewhere, for example in another service.
pub fn check_documented(
    openapi: &Value,
    own_problems: impl IntoIterator<Item = Problem>,
    other_problems: impl IntoIterator<Item = (u16, &'static str)>,
) {
    let mut expected = BTreeSet::new();
    for problem in own_problems {
        expected.insert((problem.status.as_u16(), problem.slug.to_string()));
    }
    for (status, slug) in COMMON_PROBLEMS.into_iter().chain(other_problems) {
        expected.insert((status, slug.to_owned()));
    }

    assert_eq!(documented_problems(openapi), expected);
}

/// Returns the status and slug of every documented error.
fn documented_problems(openapi: &Value) -> BTreeSet<(u16, String)> {
    let paths = openapi["paths"].as_object().expect("paths");
    let operations = paths.values().filter_map(Value::as_object).flat_map(|path| path.values());
    let responses = operations.filter_map(|operation| operation["responses"].as_object()).flatten();

    let mut problems = BTreeSet::new();
    for (status, response) in responses {
        let status: u16 = status.parse().expect("a status");
        if status >= 400 {
            let description = response["description"].as_str().unwrap_or_default();
            for slug in slugs_in(description) {
                problems.insert((status, slug.to_owned()));
            }
        }
    }
    problems
}

/// Extracts the slugs from a response's description, such as "`sold-out` with `lines`".
///
/// Not every word in backticks is a slug: one after "with" is a field, and one with capitals is a header.
fn slugs_in(description: &str) -> Vec<&str> {
    let mut slugs = Vec::new();
    // The pieces alternate between plain text and text in backticks.
    let mut pieces = description.split('`');
    while let (Some(text_before), Some(quoted)) = (pieces.next(), pieces.next()) {
        let is_field = text_before.ends_with("with ");
        let is_kebab_case = quoted.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        if is_kebab_case && !is_field {
            slugs.push(quoted);
        }
    }
    slugs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_and_headers_are_not_slugs() {
        let text = "`sold-out` with `lines`; `busy`: retry after `Retry-After`";
        assert_eq!(slugs_in(text), ["sold-out", "busy"]);
    }
}
