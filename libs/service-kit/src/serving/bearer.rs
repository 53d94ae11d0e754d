//! Sends and verifies bearer tokens.

use anyhow::Context as _;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use kit_text::Secret;
use service_core::problem::Problem;

/// Returns the `Authorization` header with this token. `Debug` does not print its value.
///
/// # Errors
/// The token has characters that are not allowed in a header.
pub fn authorization(token: &Secret) -> anyhow::Result<HeaderValue> {
    // As bytes, because a string must be ASCII. That also rules out reqwest's `bearer_auth`.
    let value = HeaderValue::try_from(format!("Bearer {}", token.expose()).into_bytes());
    let mut value = value.context("the token contains characters that are not allowed in an HTTP header")?;
    value.set_sensitive(true);
    Ok(value)
}

/// Whether the request carries this bearer token. The comparison is constant-time.
pub fn has_token(headers: &HeaderMap, expected: &Secret) -> bool {
    let Some(authorization) = headers.get(header::AUTHORIZATION) else { return false };
    let Some(given) = parse_token(authorization.as_bytes()) else { return false };
    constant_time_eq(given, expected.expose().as_bytes())
}

/// Responds 401 and asks for a bearer token (RFC 9110 §15.5.2).
pub fn unauthorized(detail: &str) -> Response {
    let problem = Problem::new(StatusCode::UNAUTHORIZED, "unauthorized").detail(detail);
    let mut response = problem.into_response();
    let scheme = HeaderValue::from_static("Bearer");
    response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
    response
}

/// Returns the token in `Bearer <token>`. The scheme is case-insensitive (RFC 9110 §11.1).
fn parse_token(value: &[u8]) -> Option<&[u8]> {
    const PREFIX: &[u8] = b"bearer ";
    let (scheme, token) = value.split_at_checked(PREFIX.len())?;
    scheme.eq_ignore_ascii_case(PREFIX).then_some(token.trim_ascii())
}

/// Compares the hashes, which have equal lengths: `ct_eq` returns early if the lengths differ.
fn constant_time_eq(given: &[u8], expected: &[u8]) -> bool {
    Sha256::digest(given).ct_eq(&Sha256::digest(expected)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bearer_token_counts() {
        assert_eq!(parse_token(b"Bearer abc"), Some(&b"abc"[..]));
        assert_eq!(parse_token(b"bEARER  abc "), Some(&b"abc"[..]));
        assert_eq!(parse_token(b"Basic abc"), None);
        assert_eq!(parse_token(b"Bear"), None);

        assert!(constant_time_eq(b"abc", b"abc"));
        assert!(!constant_time_eq(b"ab", b"abc"));
        assert!(!constant_time_eq(b"", b"abc"));
    }
}
