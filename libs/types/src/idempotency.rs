//! The `Idempotency-Key` header (draft-ietf-httpapi-idempotency-key-header): the client's name for one
//! purchase.
//!
//! The draft specifies a quoted string, and most clients send the key without quotes. Both are the same key.
//! A value that could be read as two keys is rejected, because a wrong guess could turn one purchase into
//! two.

use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, request::Parts},
};

use service_kit::Problem;
use sha2::{Digest as _, Sha256};

use crate::header::IDEMPOTENCY_KEY;
use crate::{Buyer, ProblemKind};

/// Longest key, in characters.
pub const KEY_LEN_MAX: usize = 255;

/// A key: 1 to 255 visible ASCII characters, without quotes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct IdempotencyKey(String);

impl IdempotencyKey {
    /// Reads a header value, quoted or bare.
    pub fn parse(value: &str) -> Result<Self, Problem> {
        let value = value.trim_matches([' ', '\t']);
        let key = match value.strip_prefix('"') {
            Some(rest) => rest.strip_suffix('"').ok_or_else(|| invalid("its closing quote is missing"))?,
            None => value,
        };
        if key.is_empty() {
            return Err(invalid("it is empty"));
        }
        if key.len() > KEY_LEN_MAX {
            return Err(invalid("it is longer than 255 characters"));
        }
        if !key.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid("it has characters that are not visible ASCII"));
        }
        if key.contains([',', '"', '\\']) {
            return Err(invalid("it contains a comma, a backslash or an inner quote"));
        }
        Ok(Self(key.to_owned()))
    }

    /// The key.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn from_headers(headers: &HeaderMap) -> Result<Self, Problem> {
        let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
        let Some(value) = values.next() else {
            return Err(ProblemKind::IdempotencyKeyMissing.problem().detail(
                "Send an Idempotency-Key header: a new key for each purchase, and the same key for its \
                 retries.",
            ));
        };
        if values.next().is_some() {
            return Err(invalid("the header was sent more than once"));
        }
        let value = value.to_str().map_err(|_| invalid("it has characters that are not visible ASCII"))?;
        Self::parse(value)
    }
}

/// Returns the name of checkout's lock for a buyer's key. It is a hash, because the names of locks are public
/// and the key is a secret.
pub fn lock_name(buyer: &Buyer, key: &str) -> String {
    let hash = Sha256::digest(format!("{buyer}\n{key}"));
    let half = hash.into_iter().take(16).fold(0, |number: u128, byte| (number << 8) | u128::from(byte));
    format!("purchase/{half:032x}")
}

fn invalid(why: &str) -> Problem {
    ProblemKind::IdempotencyKeyInvalid.problem().detail(format!(
        "The key is invalid because {why}. Send one key of 1 to 255 visible ASCII characters."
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
    use axum::http::HeaderValue;

    fn read(values: &[&[u8]]) -> Result<String, String> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(IDEMPOTENCY_KEY, HeaderValue::from_bytes(value).expect("a header value"));
        }
        IdempotencyKey::from_headers(&headers).map(|key| key.0).map_err(|problem| problem.slug.to_string())
    }

    #[test]
    fn quoted_and_bare_are_the_same_key() {
        assert_eq!(read(&[b"k-1"]), Ok("k-1".into()));
        assert_eq!(read(&[b"\"k-1\""]), Ok("k-1".into()));
        assert_eq!(read(&["x".repeat(255).as_bytes()]), Ok("x".repeat(255)));
    }

    #[test]
    fn a_value_that_is_not_exactly_one_key_is_refused() {
        assert_eq!(read(&[]), Err("idempotency-key-missing".into()));
        let long = "x".repeat(256);
        let bad: [&[&[u8]]; 9] = [
            &[b""],
            &[b"\"\""],
            &[b"a", b"b"],
            &[b"a, b"],
            &[b"\"a\",\"b\""],
            &[long.as_bytes()],
            &["schlüssel".as_bytes()],
            &[b"two words"],
            &[b"\"open"],
        ];
        for values in bad {
            assert_eq!(read(values), Err("idempotency-key-invalid".into()), "{values:?}");
        }
    }
}
