//! Parses bodies, paths and queries. An error names the field: `{pointer: "/items/0/quantity", reason: "…"}`.
//!
//! Parsing also validates: a field whose type cannot hold an invalid value needs no check in the handler.
//!
//! A body over the limit is read to its end (up to 8 MiB) before it is rejected. Otherwise the client, which
//! is still sending, would see a reset connection instead of the 413.

use std::time::Duration;

use axum::{
    body::{Body, Bytes},
    extract::{
        FromRequest, FromRequestParts, Path, RawPathParams, Request, path::ErrorKind,
        rejection::PathRejection,
    },
    http::{HeaderMap, StatusCode, header, request::Parts},
};
use http_body_util::BodyExt as _;
use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;

use service_core::problem::Problem;

/// Longest body, in bytes.
pub(crate) const BODY_LEN_MAX: usize = 64 * 1024;
/// Longest body of a route that takes a list, in bytes. See
/// [`crate::service::HttpService::with_long_bodies`].
pub const LIST_LEN_MAX: usize = 1024 * 1024;
/// How much of an oversized body is read before it is rejected, in bytes.
const DISCARD_LEN_MAX: usize = 8 * 1024 * 1024;
/// How long a client may take to send its body.
const BODY_READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The limit of this request's body, if it is not [`BODY_LEN_MAX`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyLimit(pub(crate) usize);

/// A JSON body. 415 for another content type, 413 over the size limit, 400 for other errors.
#[derive(Debug, Clone, Copy)]
pub struct ApiJson<T>(pub T);

/// Path parameters. 400 `invalid-request` if they cannot be parsed.
#[derive(Debug, Clone, Copy)]
pub struct ApiPath<T>(pub T);

/// Query parameters. 400 `invalid-request` if they cannot be parsed.
#[derive(Debug, Clone, Copy)]
pub struct ApiQuery<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for ApiJson<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _state: &S) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let is_json = is_json(&parts.headers);
        let bytes = read_request_body(&parts, body).await?;
        if !is_json {
            return Err(unsupported_media_type());
        }
        parse(&bytes).map(Self)
    }
}

/// Parses a JSON body. Rejects a top-level array, which serde would accept as a struct's fields in order.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    // Some editors begin a file with a byte order mark.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if bytes.trim_ascii_start().starts_with(b"[") {
        return Err(Problem::invalid("", "must be a JSON object"));
    }

    let mut json = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let pointer = json_pointer(error.path());
        json_problem(pointer, error.inner())
    })?;
    // Only whitespace may follow the value.
    json.end().map_err(|error| json_problem(String::new(), &error))?;
    Ok(value)
}

/// Turns a JSON error at `pointer` into a 400 response.
fn json_problem(mut pointer: String, error: &serde_json::Error) -> Problem {
    if !error.is_data() {
        return Problem::invalid("", format!("not valid JSON: {error}"));
    }

    // serde_json adds " at line 1 column 17", which only helps if the text is not valid JSON.
    let message = error.to_string();
    let message = message.rsplit_once(" at line ").map_or(message.as_str(), |(message, _)| message);
    let reason = match message.rsplit_once(", expected ") {
        Some((found, expected)) => format!("{found}, expected {}", describe_type(expected)),
        None => message.to_owned(),
    };

    // serde reports a missing field at the object that lacks it.
    if let Some(field) = reason.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`')) {
        pointer.push('/');
        pointer.push_str(field);
    }
    Problem::invalid(pointer, reason)
}

/// Describes a Rust type, which serde names in its errors, for a client that knows only JSON.
fn describe_type(expected: &str) -> &str {
    match expected.trim_start_matches("a nonzero ") {
        "u8" => "a whole number up to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number of 0 or more, with up to 19 digits",
        "i32" | "i64" => "a whole number",
        "f32" | "f64" => "a number",
        "a sequence" => "a list",
        name if name == "a map" || name.starts_with("struct ") => "an object",
        name if name.contains("enum ") || name.contains("struct ") => "another kind of value",
        _ => expected,
    }
}

/// Formats a path as a JSON pointer (RFC 6901), in which `~` and `/` are escaped.
fn json_pointer(path: &serde_path_to_error::Path) -> String {
    use std::fmt::Write as _;
    let mut pointer = String::new();
    for segment in path {
        // Writing to a string cannot fail.
        let _ = match segment {
            Segment::Seq { index } => write!(pointer, "/{index}"),
            Segment::Map { key } => write!(pointer, "/{}", key.replace('~', "~0").replace('/', "~1")),
            // Not part of a JSON pointer.
            Segment::Enum { .. } | Segment::Unknown => Ok(()),
        };
    }
    pointer
}

/// Whether the content type of a request is JSON.
pub fn is_json(headers: &HeaderMap) -> bool {
    let Some(value) = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()) else {
        return false;
    };
    let media_type = value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    media_type == "application/json"
        || (media_type.starts_with("application/") && media_type.ends_with("+json"))
}

/// Reads a body of any type: at most 64 KiB, within ten seconds.
pub async fn read_body(body: Body) -> Result<Bytes, Problem> {
    read_with_timeout(body, BODY_LEN_MAX).await
}

/// Like [`read_body`], but honours the request's [`BodyLimit`].
pub(crate) async fn read_request_body(request: &Parts, body: Body) -> Result<Bytes, Problem> {
    let len_max = match request.extensions.get() {
        Some(&BodyLimit(len_max)) => len_max,
        None => BODY_LEN_MAX,
    };
    read_with_timeout(body, len_max).await
}

async fn read_with_timeout(body: Body, len_max: usize) -> Result<Bytes, Problem> {
    tokio::time::timeout(BODY_READ_TIMEOUT, read_limited(body, len_max))
        .await
        .unwrap_or_else(|_| Err(Problem::invalid("", "timed out reading the request body")))
}

/// Buffers a body. An oversized one is discarded, up to [`DISCARD_LEN_MAX`], and then rejected.
async fn read_limited(mut body: Body, len_max: usize) -> Result<Bytes, Problem> {
    let mut buffer = Vec::new();
    let mut len = 0;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Problem::invalid("", "the request body is incomplete"))?;
        let Ok(data) = frame.into_data() else { continue };
        len += data.len();
        if len <= len_max {
            buffer.extend_from_slice(&data);
        } else if len > DISCARD_LEN_MAX {
            break;
        }
    }
    if len > len_max { Err(too_large(len_max)) } else { Ok(buffer.into()) }
}

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for ApiPath<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let error = match Path::from_request_parts(parts, state).await {
            Ok(Path(value)) => return Ok(Self(value)),
            Err(PathRejection::FailedToDeserializePathParams(error)) => error,
            Err(rejection) => {
                tracing::error!(%rejection, "a handler takes path parameters that its route does not have");
                return Err(Problem::internal());
            }
        };

        // The pointer needs the parameter's name. Look it up by position, or assume the first parameter.
        let (position, reason) = match error.into_kind() {
            ErrorKind::InvalidUtf8InPathParam { key } => {
                return Err(Problem::invalid(format!("/{key}"), "is not valid UTF-8"));
            }
            ErrorKind::ParseError { value, expected_type } => {
                (0, format!("{value:?} is not {}", describe_type(expected_type)))
            }
            ErrorKind::ParseErrorAtIndex { index, value, expected_type } => {
                (index, format!("{value:?} is not {}", describe_type(expected_type)))
            }
            other => (0, other.to_string()),
        };

        let params = RawPathParams::from_request_parts(parts, state).await.ok();
        let pointer = match params.as_ref().and_then(|params| params.iter().nth(position)) {
            Some((name, _)) => format!("/{name}"),
            None => String::new(),
        };
        Err(Problem::invalid(pointer, reason))
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for ApiQuery<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        let pairs = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        serde_path_to_error::deserialize(serde_urlencoded::Deserializer::new(pairs))
            .map(Self)
            .map_err(|error| Problem::invalid(json_pointer(error.path()), error.inner().to_string()))
    }
}

fn unsupported_media_type() -> Problem {
    Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported-media-type")
        .detail("send a JSON body with Content-Type: application/json")
}

fn too_large(len_max: usize) -> Problem {
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large")
        .detail(format!("the request body must be at most {len_max} bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    struct Cart {
        #[allow(dead_code)]
        buyer: String,
        #[allow(dead_code)]
        items: Vec<Item>,
    }

    #[derive(Debug, serde::Deserialize)]
    struct Item {
        #[allow(dead_code)]
        quantity: std::num::NonZeroU8,
    }

    fn pointer_of_error_in(body: &str) -> String {
        let problem = parse::<Cart>(body.as_bytes()).expect_err(body);
        assert_eq!(problem.slug, "invalid-request");
        let errors = problem.member::<Vec<serde_json::Value>>("errors").expect("a list");
        errors[0]["pointer"].as_str().expect("a pointer").to_owned()
    }

    #[test]
    fn no_message_names_a_rust_type() {
        for (items, expected) in
            [("[7]", "an object"), ("7", "a list"), (r#"[{"quantity": "1"}]"#, "a whole number up to 255")]
        {
            let body = format!("\u{feff}{{\"buyer\": \"b\", \"items\": {items}}}");
            let problem = parse::<Cart>(body.as_bytes()).expect_err(items).to_string();
            assert!(problem.ends_with(expected), "{problem}");
        }
    }

    #[test]
    fn the_pointer_locates_the_invalid_field() {
        for (body, pointer) in [
            (r#"{"buyer": "b", "items": [{"quantity": 1}, {"quantity": 0}]}"#, "/items/1/quantity"),
            (r#"{"buyer": "b", "items": [{"quantity": 1.5}]}"#, "/items/0/quantity"),
            (r#"{"buyer": "b", "items": [{}]}"#, "/items/0/quantity"),
            (r#"{"items": []}"#, "/buyer"),
            (r#"{"buyer": 7, "items": []}"#, "/buyer"),
            (r#"[]"#, ""),
            (r#" ["b", []]"#, ""),
            (r#"{"buyer": "b", "#, ""),
            (r#"{"buyer": "b", "items": []} trailing"#, ""),
            ("", ""),
        ] {
            assert_eq!(pointer_of_error_in(body), pointer, "{body}");
        }
    }
}
