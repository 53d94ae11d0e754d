//! Compares the errors in an OpenAPI document with those that a service can return.

use std::collections::BTreeSet;

use serde_json::Value;
use service_kit::Problem;

/// The errors that every service has.
const COMMON: [(u16, &str); 2] = [(400, "invalid-request"), (503, "outcome-unknown")];

/// Checks that a document names exactly the errors that a service can return.
///
/// `answered` has one of each of the service's own errors. `elsewhere` has the status and the slug of those
/// that come from other parts, for example from another service.
pub fn check_documented(
    openapi: &Value,
    answered: impl IntoIterator<Item = Problem>,
    elsewhere: impl IntoIterator<Item = (u16, &'static str)>,
) {
    let own = answered.into_iter();
    let own = own.map(|problem| (problem.status.as_u16(), problem.slug.to_string()));
    let elsewhere = COMMON.into_iter().chain(elsewhere);
    let elsewhere = elsewhere.map(|(status, slug)| (status, slug.to_owned()));
    let answered: BTreeSet<_> = own.chain(elsewhere).collect();
    assert_eq!(documented_problems(openapi), answered);
}

/// Returns the status and slug of every documented error.
///
/// A description looks like "`sold-out` with `lines`". The word after "with" is a field, and a word with
/// capital letters is a header. All other words in backticks are slugs.
fn documented_problems(openapi: &Value) -> BTreeSet<(u16, String)> {
    let paths = openapi["paths"].as_object().expect("paths");
    let operations = paths.values().filter_map(Value::as_object).flat_map(|path| path.values());
    let mut found = BTreeSet::new();
    for (status, response) in operations.filter_map(|operation| operation["responses"].as_object()).flatten()
    {
        let status: u16 = status.parse().expect("a status");
        let text = response["description"].as_str().unwrap_or_default();
        if status >= 400 {
            found.extend(slugs(text).map(|slug| (status, slug.to_owned())));
        }
    }
    found
}

fn slugs(text: &str) -> impl Iterator<Item = &str> {
    let pieces: Vec<&str> = text.split('`').collect();
    let quoted = (1..pieces.len()).step_by(2).map(move |at| (pieces[at - 1], pieces[at]));
    quoted.filter_map(|(before, quoted)| {
        let like_a_slug = |c: char| c.is_ascii_lowercase() || c == '-';
        let is_slug = !before.ends_with("with ") && quoted.chars().all(like_a_slug);
        is_slug.then_some(quoted)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_and_headers_are_not_slugs() {
        let text = "`sold-out` with `lines`; `busy`: retry after `Retry-After`";
        assert_eq!(slugs(text).collect::<Vec<_>>(), ["sold-out", "busy"]);
    }
}
