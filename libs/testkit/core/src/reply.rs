//! [`Reply`]: an HTTP response, with assertion helpers.
//!
//! The services report an error as a *problem*: a JSON body (RFC 9457) whose `type` ends in a *slug*, such as
//! `sold-out`.

use std::time::Duration;

use reqwest::RequestBuilder;
use reqwest::header::HeaderMap;
use serde_json::Value;

/// The client must close an idle connection before the server does.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// A fully read response.
#[derive(Debug, Clone, PartialEq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// All headers.
    pub headers: HeaderMap,
    /// The body, as it was sent.
    pub text: String,
    /// The body as JSON, or null if it is something else.
    pub body: Value,
}

/// Sends a request, and panics if no response arrives.
pub async fn send(request: RequestBuilder) -> Reply {
    Reply::fetch(request).await.expect("a response")
}

/// Sends a request to a service that may be down. Returns `None` if no response arrives.
pub async fn try_send(request: RequestBuilder) -> Option<Reply> {
    Reply::fetch(request).await.ok()
}

impl Reply {
    async fn fetch(request: RequestBuilder) -> reqwest::Result<Self> {
        let response = request.send().await?;
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let text = response.text().await?;
        let body = serde_json::from_str(&text).unwrap_or_default();
        Ok(Self { status, headers, text, body })
    }

    /// Returns the value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().expect("a header in ASCII"))
    }

    /// Whether the status is a 2xx.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether this replays the stored response for an idempotency key.
    pub fn replayed(&self) -> bool {
        self.header("idempotent-replayed") == Some("true")
    }

    /// Returns the `id` of a successful response, or the `purchase_id` of a problem.
    #[track_caller]
    pub fn id(&self) -> String {
        let field = if self.is_success() { "id" } else { "purchase_id" };
        let id = self.body[field].as_str().unwrap_or_else(|| panic!("no id in {self:?}"));
        id.to_owned()
    }

    /// Returns the status of a payment or a purchase, such as `captured`, or an empty string.
    pub fn state(&self) -> &str {
        self.body["status"].as_str().unwrap_or_default()
    }

    /// Returns the slug of a problem, such as `sold-out`, or an empty string.
    pub fn slug(&self) -> &str {
        self.body["type"].as_str().and_then(|kind| kind.strip_prefix("/problems/")).unwrap_or_default()
    }

    /// Returns the status and the slug.
    pub fn outcome(&self) -> (u16, &str) {
        (self.status, self.slug())
    }

    /// Asserts that the response has this status.
    #[track_caller]
    pub fn is(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}", self.text);
        self
    }

    /// Asserts that the body is JSON.
    #[track_caller]
    pub fn has_json(self) -> Self {
        assert!(!self.body.is_null(), "no JSON in {self:?}");
        self
    }

    /// Asserts that the response is a well-formed problem with this status and slug.
    #[track_caller]
    pub fn problem(self, status: u16, slug: &str) -> Self {
        assert_eq!(self.outcome(), (status, slug), "{}", self.text);
        assert_eq!(self.header("content-type"), Some("application/problem+json"), "{}", self.text);
        assert_eq!(self.body["status"], status, "{}", self.text);
        assert!(self.body["title"].is_string(), "{}", self.text);
        self
    }
}

/// Returns an HTTP client. Unlike the services' client, it has no one-second connect timeout, which a
/// machine stall could exceed.
pub fn http_client() -> reqwest::Client {
    reqwest::Client::builder()
        .no_proxy()
        // No root certificates: this client is only for plain HTTP.
        .tls_certs_only([])
        .redirect(reqwest::redirect::Policy::none())
        .pool_idle_timeout(POOL_IDLE_TIMEOUT)
        .build()
        .expect("a client")
}
