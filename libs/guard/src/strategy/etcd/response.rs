//! Reads an answer of etcd, and says whether another try may help.

use reqwest::{Response, StatusCode};
use serde_json::Value;
use service_kit::peer::causes;

/// The errors after which etcd's own client logs in again. They have no status in common.
const NEED_A_LOGIN: [&str; 3] = ["invalid auth token", "revision of auth store is old", "user name is empty"];

/// Why a try has failed.
pub(super) enum Failure {
    /// Another try may succeed.
    Member(String),
    /// A try with a new token may succeed.
    Token(String),
    /// Each member would refuse it.
    Refused(String),
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        Self::Member(causes(&error))
    }
}

pub(super) async fn read(response: Response) -> Result<Value, Failure> {
    let status = response.status();
    let url = response.url().clone();
    let text = response.text().await?;
    // A stream, such as that of a keep-alive, reports its error in the body.
    if let Ok(answer) = serde_json::from_str::<Value>(&text)
        && status.is_success()
        && answer["error"].is_null()
    {
        return Ok(answer);
    }
    let why = format!("{url} returned {status}: {text:.200}");
    if status == StatusCode::UNAUTHORIZED || NEED_A_LOGIN.iter().any(|words| text.contains(words)) {
        return Err(Failure::Token(why));
    }
    let is_final = status.is_client_error() && status != StatusCode::REQUEST_TIMEOUT;
    Err(if is_final { Failure::Refused(why) } else { Failure::Member(why) })
}
