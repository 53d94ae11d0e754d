//! Parses etcd's responses, and classifies errors by whether a retry can help.

use reqwest::{Response, StatusCode};
use serde_json::Value;
use service_kit::client::causes;
use service_kit::response_body;

/// The errors after which etcd's own client logs in again. Their HTTP statuses differ, so match the text.
const LOGIN_ERRORS: [&str; 3] = ["invalid auth token", "revision of auth store is old", "user name is empty"];

/// Why an attempt failed.
pub(super) enum Failure {
    /// A retry may succeed.
    Transient(String),
    /// A retry may succeed after a new login.
    NeedsLogin(String),
    /// Every member would reject the request.
    Permanent(String),
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        Self::Transient(causes(&error))
    }
}

/// Returns the JSON body of a successful response, or else classifies the error.
pub(super) async fn read_json(response: Response) -> Result<Value, Failure> {
    let status = response.status();
    let url = response.url().clone();
    let text = response_body::text(response).await.map_err(|error| Failure::Transient(causes(&error)))?;

    // Streaming endpoints, such as keep-alive, report errors in the body.
    if let Ok(body) = serde_json::from_str::<Value>(&text)
        && status.is_success()
        && body["error"].is_null()
    {
        return Ok(body);
    }

    let message = format!("{url} returned {status}: {text:.200}");
    if status == StatusCode::UNAUTHORIZED || LOGIN_ERRORS.iter().any(|error| text.contains(error)) {
        return Err(Failure::NeedsLogin(message));
    }
    let is_permanent = status.is_client_error() && status != StatusCode::REQUEST_TIMEOUT;
    Err(if is_permanent { Failure::Permanent(message) } else { Failure::Transient(message) })
}
