//! [`Members`]: calls to an etcd cluster through its JSON gateway, which needs no gRPC.
//!
//! All calls go to one member. If it fails or does not answer, the call is repeated at the next member, and
//! later calls stay there. A user and a password in a URL are exchanged for a token, and again when etcd
//! rejects the token.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use reqwest::{RequestBuilder, Response, Url, header::AUTHORIZATION};
use serde_json::{Value, json};
use service_kit::{Secret, input, peer::causes};
use tokio::time::{sleep, timeout};

use super::login::{Login, Token};
use super::response::{Failure, read};
use crate::strategy::session::{Answer, CALL_MAX};

/// How long one of several members may take. Three tries fit into [`CALL_MAX`].
const TRY_MAX: Duration = Duration::from_millis(650);
/// The pause before the next try, so that a cluster that is down gets no flood of calls.
const PAUSE: Duration = Duration::from_millis(25);

#[derive(Debug)]
pub(super) struct Members {
    http: Mutex<reqwest::Client>,
    /// Without user and password.
    urls: Vec<Url>,
    /// Counts the changes of the member, and so selects the current one.
    changes: AtomicUsize,
    failures: AtomicUsize,
    login: Option<Login>,
}

impl Members {
    pub(super) fn new(texts: &[&str]) -> anyhow::Result<Self> {
        let mut urls = Vec::new();
        let mut login = None;
        for text in texts {
            let mut url: Url = (input::http_url(text).map_err(anyhow::Error::msg)? + "/v3/").parse()?;
            if let Some(password) = url.password() {
                let [name, password] =
                    [url.username(), password].map(|text| percent_decode_str(text).decode_utf8_lossy());
                login = Secret::new(json!({ "name": name, "password": password }).to_string());
            }
            // These fail only for a URL without a host.
            _ = url.set_username("");
            _ = url.set_password(None);
            urls.push(url);
        }
        Ok(Self {
            http: Mutex::new(service_kit::http_client()),
            urls,
            changes: AtomicUsize::new(0),
            failures: AtomicUsize::new(0),
            login: login.map(|body| Login::new(body, texts.len())),
        })
    }

    /// Empties the connection pool. Calls in progress continue.
    pub(super) fn drop_connections(&self) {
        *self.http.lock() = service_kit::http_client();
    }

    /// How many tries had no answer.
    pub(super) fn failures(&self) -> usize {
        self.failures.load(Relaxed)
    }

    /// Returns the number of the member that gets the calls. It only grows: `url` wraps it around.
    fn current_member(&self) -> usize {
        self.changes.load(Relaxed)
    }

    /// Calls one member after the other until there is an answer, at most for [`CALL_MAX`].
    pub(super) async fn call(&self, path: &str, body: &Value) -> Answer<Value> {
        let called = Instant::now();
        let try_max = if self.urls.len() > 1 { TRY_MAX } else { CALL_MAX };
        loop {
            let member = self.current_member();
            let answer = self.try_at(member, path, body);
            let why = match timeout(try_max.min(CALL_MAX.saturating_sub(called.elapsed())), answer).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(Failure::Refused(why) | Failure::Token(why))) => return Err(why),
                Ok(Err(Failure::Member(why))) => why,
                Err(_) => format!("the request to {} timed out", self.url(member, path)),
            };
            self.failures.fetch_add(1, Relaxed);
            // Of all calls that fail at this member, only the first one moves on.
            _ = self.changes.compare_exchange(member, member + 1, Relaxed, Relaxed);
            if called.elapsed() + 2 * PAUSE >= CALL_MAX {
                return Err(why);
            }
            sleep(PAUSE).await;
        }
    }

    /// Opens a stream of messages at the current member.
    pub(super) async fn stream(&self, path: &str, body: &Value) -> Answer<Messages> {
        let member = self.current_member();
        let opened = async { self.send(member, &self.token(member).await?, path, body).await };
        match opened.await {
            Ok(response) => Ok(Messages { response, received: 0 }),
            Err(Failure::Member(why) | Failure::Token(why) | Failure::Refused(why)) => Err(why),
        }
    }

    /// Fails with [`Failure::Token`] only if there is no user who could log in.
    async fn try_at(&self, member: usize, path: &str, body: &Value) -> Result<Value, Failure> {
        let token = self.token(member).await?;
        let response = self.send(member, &token, path, body).await?;
        match (read(response).await, &self.login) {
            (Err(Failure::Token(why)), Some(login)) => {
                login.forget(&token);
                Err(Failure::Member(why))
            }
            (answer, _) => answer,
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

/// The messages of a stream, one in each line.
pub(super) struct Messages {
    response: Response,
    received: usize,
}

impl Messages {
    /// Waits until the message with this number has arrived.
    pub(super) async fn skip_to(&mut self, number: usize) -> Answer<()> {
        while self.received < number {
            let chunk = self.response.chunk().await.map_err(|error| causes(&error))?;
            self.received +=
                chunk.ok_or("etcd closed the stream")?.iter().filter(|byte| **byte == b'\n').count();
        }
        Ok(())
    }
}
