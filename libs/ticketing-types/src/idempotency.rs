//! The `Idempotency-Key` header (draft-ietf-httpapi-idempotency-key-header): a key that the client chooses
//! for each purchase, so that checkout can tell a retry from a new purchase.
//!
//! The draft specifies a quoted string, and most clients send the key without quotes. Both are the same key.
//! A value that could be read as two keys is rejected, because a wrong guess could turn one purchase into
//! two.

use axum_core::extract::FromRequestParts;
use http::HeaderMap;
use http::request::Parts;

use service_core::problem::Problem;
use sha2::{Digest as _, Sha256};

use crate::header::IDEMPOTENCY_KEY;
use crate::{Buyer, ProblemKind};

/// The maximum length of a key, in characters.
pub const KEY_LEN_MAX: usize = 255;

/// A key: 1 to 255 visible ASCII characters, without commas, backslashes or double quotes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct IdempotencyKey(String);

impl IdempotencyKey {
    /// Reads a header value, quoted or bare.
    pub fn parse(value: &str) -> Result<Self, Problem> {
        let value = value.trim_matches([' ', '\t']);
        let key = match value.strip_prefix('"') {
            Some(rest) => {
                rest.strip_suffix('"').ok_or_else(|| invalid_key("its closing quote is missing"))?
            }
            None => value,
        };

        if key.is_empty() {
            return Err(invalid_key("it is empty"));
        }
        if key.len() > KEY_LEN_MAX {
            return Err(invalid_key("it is longer than 255 characters"));
        }
        if !key.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid_key("it has characters that are not visible ASCII"));
        }
        // In HTTP, a comma separates several values, and quotes and backslashes belong to the string syntax.
        if key.contains([',', '"', '\\']) {
            return Err(invalid_key("it contains a comma, a backslash or an inner quote"));
        }
        Ok(Self(key.to_owned()))
    }

    /// Returns the key, without quotes.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Parses the header, which must occur exactly once.
    fn from_headers(headers: &HeaderMap) -> Result<Self, Problem> {
        let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
        let Some(value) = values.next() else {
            return Err(ProblemKind::IdempotencyKeyMissing.problem().detail(
                "Send an Idempotency-Key header: a new key for each purchase, and the same key for its \
                 retries.",
            ));
        };
        if values.next().is_some() {
            return Err(invalid_key("the header was sent more than once"));
        }
        let value =
            value.to_str().map_err(|_| invalid_key("it has characters that are not visible ASCII"))?;
        Self::parse(value)
    }
}

/// Returns the name of checkout's lock for a buyer's key. It is a hash, because the names of locks are public
/// and the key is a secret.
pub fn lock_name(buyer: &Buyer, key: &str) -> String {
    // A buyer contains no control characters, so the newline separates the two unambiguously.
    let hash = Sha256::digest(format!("{buyer}\n{key}"));
    let first_half: [u8; 16] = std::array::from_fn(|index| hash[index]);
    format!("purchase/{:032x}", u128::from_be_bytes(first_half))
}

fn invalid_key(reason: &str) -> Problem {
    ProblemKind::IdempotencyKeyInvalid.problem().detail(format!(
        "The key is invalid because {reason}. Send one key of 1 to 255 visible ASCII characters."
    ))
}

impl<S: Send + Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        Self::from_headers(&parts.headers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    /// Parses one header line for each value. Returns the key, or the error's slug.
    fn parse_headers(values: &[&[u8]]) -> Result<String, String> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(IDEMPOTENCY_KEY, HeaderValue::from_bytes(value).expect("a header value"));
        }
        IdempotencyKey::from_headers(&headers).map(|key| key.0).map_err(|problem| problem.slug.to_string())
    }

    #[test]
    fn quoted_and_bare_are_the_same_key() {
        assert_eq!(parse_headers(&[b"k-1"]), Ok("k-1".into()));
        assert_eq!(parse_headers(&[b"\"k-1\""]), Ok("k-1".into()));
        assert_eq!(parse_headers(&["x".repeat(255).as_bytes()]), Ok("x".repeat(255)));
    }

    #[test]
    fn a_value_that_is_not_exactly_one_key_is_refused() {
        assert_eq!(parse_headers(&[]), Err("idempotency-key-missing".into()));

        let too_long = "x".repeat(256);
        let cases: [(&str, &[&[u8]]); 9] = [
            ("empty", &[b""]),
            ("empty in quotes", &[b"\"\""]),
            ("two header lines", &[b"a", b"b"]),
            ("a list", &[b"a, b"]),
            ("a list of quoted keys", &[b"\"a\",\"b\""]),
            ("too long", &[too_long.as_bytes()]),
            ("not ASCII", &["schlüssel".as_bytes()]),
            ("a space", &[b"two words"]),
            ("no closing quote", &[b"\"open"]),
        ];
        for (label, values) in cases {
            assert_eq!(parse_headers(values), Err("idempotency-key-invalid".into()), "{label}");
        }
    }
}
