//! [`Problem`]: the body of an error response (RFC 9457).
//!
//! A problem is a JSON object: `{title, detail, status, type: "/problems/<slug>", instance}`. The *slug*,
//! such as `sold-out`, names the kind of error. Some kinds have more *members*, as the RFC calls the fields:
//! `errors`, `lines`, `known`. Programs read the slug, people read the detail. The cause (an SQL error, for
//! example) is logged and never sent.
//!
//! [`Problem::decode`] reads the error response of another service, even if it is not a problem but a proxy's
//! HTML page.

use std::{borrow::Cow, ops::Deref, time::Duration};

use axum_core::body::Body;
use axum_core::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde::{Serialize, Serializer as _};
use serde_json::{Map, Value};

/// The media type of a problem.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// The name of the boolean member that marks a problem as a [`Failure::Permanent`].
pub const PERMANENT: &str = "permanent";

/// The slug of a received error that names no problem type.
const UNSPECIFIED: &str = "unspecified";

/// The members that are serialized first, so that someone reading a body in a terminal sees what happened at
/// once.
const FIRST_MEMBERS: [&str; 4] = ["title", "detail", "status", "type"];

/// An error response, outgoing or received. Boxed, because it is the `Err` of many functions.
#[derive(Debug, Clone, PartialEq)]
pub struct Problem(Box<Parts>);

/// The members of a [`Problem`], readable through it: `problem.slug`, `problem.status`.
#[derive(Debug, Clone, PartialEq)]
pub struct Parts {
    /// The kind of problem.
    pub slug: Cow<'static, str>,
    /// The HTTP status.
    pub status: StatusCode,
    /// A human-readable name for the kind.
    pub title: Cow<'static, str>,
    /// What happened, and what the client can do.
    pub detail: Option<String>,
    /// The path of the request. `HttpService` adds it.
    pub instance: Option<String>,
    /// Extension members.
    pub extensions: Map<String, Value>,
    /// When to retry; sent as `Retry-After`.
    pub retry_after: Option<Duration>,
}

/// What an error response means for the request that got it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// Not done, and a retry would not change that.
    Rejected,
    /// Not done. A retry after this time may succeed.
    Later(Duration),
    /// Not done, and no retry succeeds until an operator changes the settings. A client that retries anyway
    /// should wait for this time.
    Permanent(Duration),
    /// Done or not done: send the same request again to find out.
    Unknown,
}

/// An invalid field of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub struct FieldError {
    /// JSON pointer (RFC 6901) into the body, or `/name` for a path or query parameter.
    #[schema(example = "/items/0/quantity")]
    pub pointer: String,
    /// What is expected.
    pub reason: String,
}

impl std::fmt::Display for FieldError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.pointer.as_str() {
            "" => f.write_str(&self.reason),
            pointer => write!(f, "{pointer}: {}", self.reason),
        }
    }
}

impl Deref for Problem {
    type Target = Parts;
    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl Problem {
    /// A problem of this kind. The default title is the slug in words: "sold-out" → "Sold out".
    pub fn new(status: StatusCode, slug: impl Into<Cow<'static, str>>) -> Self {
        let slug = slug.into();
        let title = title_of(&slug);
        Self(Box::new(Parts {
            slug,
            status,
            title: Cow::Owned(title),
            detail: None,
            instance: None,
            extensions: Map::new(),
            retry_after: None,
        }))
    }

    /// Sets the title.
    pub fn title(mut self, title: impl Into<Cow<'static, str>>) -> Self {
        self.0.title = title.into();
        self
    }

    /// Sets the detail, which says what happened.
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = Some(detail.into());
        self
    }

    /// Overrides the `instance`, which defaults to the request's path.
    pub fn instance(mut self, instance: impl Into<String>) -> Self {
        self.0.instance = Some(instance.into());
        self
    }

    /// Adds an extension member.
    pub fn with(mut self, member: &str, value: impl Serialize) -> Self {
        let value = serde_json::to_value(value).expect("members are plain data with string keys");
        self.0.extensions.insert(member.to_owned(), value);
        self
    }

    /// Sets `Retry-After` (whole seconds, rounded up).
    pub fn retry_after(mut self, wait: Duration) -> Self {
        self.0.retry_after = Some(wait);
        self
    }

    /// 400 `invalid-request` with all invalid fields.
    pub fn invalid_request(errors: Vec<FieldError>) -> Self {
        let detail = errors.iter().map(FieldError::to_string).collect::<Vec<_>>().join("; ");
        Self::new(StatusCode::BAD_REQUEST, "invalid-request").detail(detail).with("errors", errors)
    }

    /// 400 `invalid-request` with one invalid field.
    pub fn invalid(pointer: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::invalid_request(vec![FieldError { pointer: pointer.into(), reason: reason.into() }])
    }

    /// 404 `not-found`.
    pub fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not-found").detail(detail)
    }

    /// 500 `internal`. Log the cause first.
    pub fn internal() -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal")
            .title("Internal error")
            .detail("An unexpected error occurred. See the service's log for the cause.")
    }

    /// 503 with `Retry-After`: nothing was done.
    pub fn busy(slug: impl Into<Cow<'static, str>>, wait: Duration) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, slug).retry_after(wait)
    }

    /// 503 `outcome-unknown`: the request may have been executed.
    pub fn outcome_unknown() -> Self {
        Self::busy("outcome-unknown", Duration::from_secs(1)).with_unknown_outcome()
    }

    /// Marks the request as possibly executed, regardless of the status.
    pub fn with_unknown_outcome(self) -> Self {
        self.with("outcome", "unknown")
    }

    /// Classifies the request's outcome. Only a 4xx, or a 503 with `Retry-After`, guarantees that nothing was
    /// done.
    pub fn failure(&self) -> Failure {
        let is_unavailable = self.status == StatusCode::SERVICE_UNAVAILABLE;
        let is_marked_unknown = self.extensions.get("outcome").is_some_and(|outcome| outcome == "unknown");
        // A lock cluster member omits that field, and reports an unknown outcome by its slug.
        let is_named_unknown = is_unavailable && self.slug.ends_with("-unknown");
        if is_marked_unknown || is_named_unknown {
            return Failure::Unknown;
        }

        let is_busy = is_unavailable || self.status == StatusCode::TOO_MANY_REQUESTS;
        match self.retry_after {
            Some(wait) if is_busy && self.member(PERMANENT) == Some(true) => Failure::Permanent(wait),
            Some(wait) if is_busy => Failure::Later(wait),
            _ if self.status.is_client_error() => Failure::Rejected,
            _ => Failure::Unknown,
        }
    }

    /// Returns an extension member, if it exists and can be parsed.
    pub fn member<T: serde::de::DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_value(self.0.extensions.get(name)?.clone()).ok()
    }

    /// Whether the response has no problem type, like a proxy's error page. RFC 9457 uses `about:blank` for
    /// that.
    pub fn has_no_kind(&self) -> bool {
        matches!(self.slug.as_ref(), UNSPECIFIED | "about:blank")
    }

    /// Reads an error response. If it is not a problem, the result has the slug `unspecified`.
    pub fn decode(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        let mut problem = match parse_members(headers, body) {
            Some(members) => Self::from_members(status, members),
            None => Self::new(status, UNSPECIFIED).title(format!("Status {status} without a problem")),
        };
        problem.0.retry_after = headers
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.trim().parse().ok())
            .map(Duration::from_secs);
        problem
    }

    /// Takes the standard members out of a received body. The remaining ones become the extensions.
    fn from_members(status: StatusCode, mut members: Map<String, Value>) -> Self {
        let mut take_string = |name: &str| match members.remove(name) {
            Some(Value::String(text)) => Some(text),
            _ => None,
        };
        let type_uri = take_string("type").unwrap_or_default();
        let slug =
            type_uri.rsplit('/').next().filter(|slug| !slug.is_empty()).unwrap_or(UNSPECIFIED).to_owned();
        let title = take_string("title");
        let detail = take_string("detail");
        let instance = take_string("instance");
        members.remove("status"); // the HTTP status takes precedence

        let mut problem = Self::new(status, slug);
        if let Some(title) = title {
            problem.0.title = Cow::Owned(title);
        }
        problem.0.detail = detail;
        problem.0.instance = instance;
        problem.0.extensions = members;
        problem
    }

    /// Returns the body as a JSON value, sorted by member name. For a response, use [`Self::to_body`].
    pub fn to_json(&self) -> Value {
        Value::Object(self.members())
    }

    /// Returns the JSON body as it is sent: it begins with `title` and `detail`.
    pub fn to_body(&self) -> String {
        body_of(&self.members())
    }

    fn members(&self) -> Map<String, Value> {
        // Standard members last, so that no other member replaces one.
        let mut members = self.extensions.clone();
        members.insert("type".into(), format!("/problems/{}", self.slug).into());
        members.insert("title".into(), self.title.as_ref().into());
        members.insert("status".into(), self.status.as_u16().into());
        if let Some(detail) = &self.detail {
            members.insert("detail".into(), detail.as_str().into());
        }
        if let Some(instance) = &self.instance {
            members.insert("instance".into(), instance.as_str().into());
        }
        members
    }
}

/// Writes the members of a problem as JSON, beginning with `title` and `detail`.
pub fn body_of(members: &Map<String, Value>) -> String {
    let first = FIRST_MEMBERS.iter().filter_map(|name| members.get_key_value(*name));
    let others = members.iter().filter(|(name, _)| !FIRST_MEMBERS.contains(&name.as_str()));
    let mut json = serde_json::Serializer::new(Vec::new());
    json.collect_map(first.chain(others)).expect("members are plain data with string keys");
    String::from_utf8(json.into_inner()).expect("JSON is UTF-8")
}

/// Parses a body, if it has the media type of a problem and is a JSON object.
fn parse_members(headers: &HeaderMap, body: &[u8]) -> Option<Map<String, Value>> {
    let content_type = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
    let media_type = content_type.split(';').next()?.trim();
    if !media_type.eq_ignore_ascii_case(MEDIA_TYPE) {
        return None;
    }
    serde_json::from_slice(body).ok()
}

/// "sold-out" → "Sold out".
fn title_of(slug: &str) -> String {
    let words = slug.replace('-', " ");
    let mut letters = words.chars();
    match letters.next() {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => words,
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.status.as_u16(), self.slug)?;
        match &self.detail {
            Some(detail) => write!(f, ": {detail}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Problem {}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = (self.status, self.to_body()).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        if let Some(wait) = self.retry_after {
            // Rounded up: a client that retries too early is rejected again.
            let seconds = wait.as_millis().div_ceil(1000).max(1);
            let seconds =
                HeaderValue::from_str(&seconds.to_string()).expect("digits are a valid header value");
            headers.insert(header::RETRY_AFTER, seconds);
        }

        // `HttpService` reads it to add the instance and to log the slug.
        response.extensions_mut().insert(self);
        response
    }
}

/// If the response is a problem without an `instance`, sets that member to the request's path.
pub fn add_instance(mut response: Response, path: &str) -> Response {
    if let Some(problem) = response.extensions().get::<Problem>()
        && problem.instance.is_none()
    {
        let body = problem.clone().instance(path).to_body();
        response.headers_mut().remove(header::CONTENT_LENGTH); // the body is about to grow
        *response.body_mut() = Body::from(body);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(content_type: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(content_type))])
    }

    #[test]
    fn a_problem_round_trips() {
        let sent = Problem::new(StatusCode::CONFLICT, "sold-out")
            .detail("2 wanted, 1 there")
            .instance("/v1/holds/h")
            .with("lines", [1, 2]);
        let decoded = Problem::decode(sent.status, &headers(MEDIA_TYPE), sent.to_body().as_bytes());
        assert_eq!(decoded, sent);
        assert_eq!(decoded.member::<Vec<u8>>("lines"), Some(vec![1, 2]));
        assert_eq!(decoded.title, "Sold out");
    }

    #[test]
    fn a_body_begins_with_its_title_and_detail() {
        let problem = Problem::new(StatusCode::CONFLICT, "sold-out").with("available", 0).detail("none");
        assert_eq!(
            problem.to_body(),
            r#"{"title":"Sold out","detail":"none","status":409,"type":"/problems/sold-out","available":0}"#
        );
    }

    #[test]
    fn a_response_without_a_problem_becomes_one() {
        let decoded = Problem::decode(StatusCode::BAD_GATEWAY, &headers("text/html"), b"<h1>nginx</h1>");
        assert_eq!(decoded.slug, "unspecified");
        assert_eq!(decoded.status, StatusCode::BAD_GATEWAY);

        let decoded = Problem::decode(StatusCode::CONFLICT, &headers(MEDIA_TYPE), b"{broken");
        assert_eq!(decoded.slug, "unspecified");
    }

    #[test]
    fn an_extension_never_replaces_a_standard_member() {
        let body = Problem::new(StatusCode::CONFLICT, "x").with("status", 200).with("type", "y").to_json();
        assert_eq!(body["status"], 409);
        assert_eq!(body["type"], "/problems/x");
    }

    #[test]
    fn each_error_response_is_classified_by_its_outcome() {
        let wait = Duration::from_secs(7);
        let error = |status| Problem::new(StatusCode::from_u16(status).expect("a status"), "x");
        for (problem, expected) in [
            (error(409), Failure::Rejected),
            (error(409).retry_after(wait), Failure::Rejected),
            (error(429).retry_after(wait), Failure::Later(wait)),
            (error(503).retry_after(wait), Failure::Later(wait)),
            (error(503).retry_after(wait).with(PERMANENT, false), Failure::Later(wait)),
            (error(503).retry_after(wait).with(PERMANENT, true), Failure::Permanent(wait)),
            (error(503), Failure::Unknown),
            (error(500).retry_after(wait), Failure::Unknown),
            (error(409).with_unknown_outcome(), Failure::Unknown),
            (error(503).retry_after(wait).with_unknown_outcome(), Failure::Unknown),
            (Problem::busy("payment-unknown", wait), Failure::Unknown),
        ] {
            assert_eq!(problem.failure(), expected, "{problem:?}");
        }
    }

    #[test]
    fn retry_after_is_rounded_up_and_never_zero() {
        for (wait_ms, seconds) in [(0, "1"), (1, "1"), (1000, "1"), (1001, "2")] {
            let response = Problem::busy("x", Duration::from_millis(wait_ms)).into_response();
            assert_eq!(response.headers()[header::RETRY_AFTER], seconds);
        }
    }
}
