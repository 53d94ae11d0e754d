//! [`Members`]: calls to an etcd cluster through its JSON gateway, which needs no gRPC.
//!
//! Calls go to one member at a time. After a transient error or a timeout, a call is retried at the next
//! member, which then also gets later calls. Credentials in a URL are exchanged for a token, which is renewed
//! when etcd rejects it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use kit_text::{Secret, input};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use reqwest::{RequestBuilder, Response, Url, header::AUTHORIZATION};
use serde_json::{Value, json};
use service_kit::client::causes;
use tokio::time::{sleep, timeout};

use super::login::{Login, Token};
use super::response::{Failure, read_json};
use crate::strategy::session::{CALL_TIMEOUT, ServerResult};

/// The timeout per attempt if there are several members. Three attempts fit into [`CALL_TIMEOUT`].
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(650);
/// Keeps retries from flooding a cluster that is down.
const RETRY_DELAY: Duration = Duration::from_millis(25);

/// An HTTP client that fails over between the members of an etcd cluster.
#[derive(Debug)]
pub(super) struct Members {
    http: Mutex<reqwest::Client>,
    /// Member URLs, with credentials removed.
    urls: Vec<Url>,
    /// The number of failovers so far, which selects the current member.
    failovers: AtomicUsize,
    failed_attempts: AtomicUsize,
    /// `None` if no URL contains a password.
    login: Option<Login>,
}

impl Members {
    pub(super) fn new(endpoints: &[&str]) -> anyhow::Result<Self> {
        let mut urls = Vec::new();
        let mut credentials = None;
        for endpoint in endpoints {
            let base_url = input::http_url(endpoint).map_err(anyhow::Error::msg)?;
            let mut url: Url = (base_url + "/v3/").parse()?;
            if let Some(password) = url.password() {
                credentials = login_body(url.username(), password);
            }
            // Strip the credentials, because error messages quote the URL. This fails only without a host.
            _ = url.set_username("");
            _ = url.set_password(None);
            urls.push(url);
        }

        Ok(Self {
            http: Mutex::new(service_kit::client::http_client()),
            urls,
            failovers: AtomicUsize::new(0),
            failed_attempts: AtomicUsize::new(0),
            login: credentials.map(|credentials| Login::new(credentials, endpoints.len())),
        })
    }

    /// Empties the connection pool. Calls in progress continue.
    pub(super) fn drop_connections(&self) {
        *self.http.lock() = service_kit::client::http_client();
    }

    /// Returns how many attempts timed out or failed with a transient error.
    pub(super) fn failed_attempts(&self) -> usize {
        self.failed_attempts.load(Relaxed)
    }

    /// Returns the current member's index. It only grows; `url` takes it modulo the member count.
    fn current_member(&self) -> usize {
        self.failovers.load(Relaxed)
    }

    /// Tries the members in turn until one responds, for at most [`CALL_TIMEOUT`].
    pub(super) async fn call(&self, path: &str, body: &Value) -> ServerResult<Value> {
        let started_at = Instant::now();
        let attempt_timeout = if self.urls.len() > 1 { ATTEMPT_TIMEOUT } else { CALL_TIMEOUT };
        loop {
            let member = self.current_member();
            let attempt = self.call_member(member, path, body);
            let time_left = CALL_TIMEOUT.saturating_sub(started_at.elapsed());
            let message = match timeout(attempt_timeout.min(time_left), attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(Failure::Permanent(message) | Failure::NeedsLogin(message))) => return Err(message),
                Ok(Err(Failure::Transient(message))) => message,
                Err(_) => format!("the request to {} timed out", self.url(member, path)),
            };

            self.failed_attempts.fetch_add(1, Relaxed);
            // If concurrent calls fail at this member, only the first advances to the next.
            _ = self.failovers.compare_exchange(member, member + 1, Relaxed, Relaxed);

            // Give up if the delay would leave almost no time for another attempt.
            if started_at.elapsed() + 2 * RETRY_DELAY >= CALL_TIMEOUT {
                return Err(message);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Opens a stream of messages at the current member.
    pub(super) async fn stream(&self, path: &str, body: &Value) -> ServerResult<Messages> {
        let member = self.current_member();
        let open_stream = async {
            let token = self.token(member).await?;
            self.send(member, &token, path, body).await
        };
        match open_stream.await {
            Ok(response) => Ok(Messages { response, received: 0 }),
            Err(Failure::Transient(message) | Failure::NeedsLogin(message) | Failure::Permanent(message)) => {
                Err(message)
            }
        }
    }

    /// Makes one attempt. If credentials are configured, a rejected token is discarded and the failure is
    /// retryable.
    async fn call_member(&self, member: usize, path: &str, body: &Value) -> Result<Value, Failure> {
        let token = self.token(member).await?;
        let response = self.send(member, &token, path, body).await?;
        match (read_json(response).await, &self.login) {
            (Err(Failure::NeedsLogin(message)), Some(login)) => {
                login.invalidate(&token);
                Err(Failure::Transient(message))
            }
            (result, _) => result,
        }
    }

    async fn send(
        &self,
        member: usize,
        token: &Token,
        path: &str,
        body: &Value,
    ) -> Result<Response, Failure> {
        let mut request = self.post(member, path).json(body);
        if let Token::Issued(token) = token {
            request = request.header(AUTHORIZATION, token.expose());
        }
        Ok(request.send().await?)
    }

    async fn token(&self, member: usize) -> Result<Token, Failure> {
        let Some(login) = &self.login else { return Ok(Token::NotNeeded) };
        login.token(member, || self.post(member, "auth/authenticate")).await
    }

    fn post(&self, member: usize, path: &str) -> RequestBuilder {
        self.http.lock().post(self.url(member, path))
    }

    fn url(&self, member: usize, path: &str) -> String {
        format!("{}{path}", self.urls[member % self.urls.len()])
    }
}

/// Builds the body of a login request from a URL's percent-encoded credentials.
fn login_body(username: &str, password: &str) -> Option<Secret> {
    let name = percent_decode_str(username).decode_utf8_lossy();
    let password = percent_decode_str(password).decode_utf8_lossy();
    Secret::new(json!({ "name": name, "password": password }).to_string())
}

/// A stream of newline-delimited messages.
pub(super) struct Messages {
    response: Response,
    received: usize,
}

impl Messages {
    /// Waits until `total` messages have arrived since the stream was opened. Discards their content.
    pub(super) async fn wait_for_total(&mut self, total: usize) -> ServerResult<()> {
        while self.received < total {
            let chunk = self.response.chunk().await.map_err(|error| causes(&error))?;
            let chunk = chunk.ok_or("etcd closed the stream")?;
            self.received += chunk.iter().filter(|byte| **byte == b'\n').count();
        }
        Ok(())
    }
}
