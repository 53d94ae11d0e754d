//! [`Members`]: calls to an etcd cluster through its JSON gateway, which needs no gRPC.
//!
//! All calls go to one member. If it fails or does not answer, the call is repeated at the next member, and
//! later calls stay there. A user and a password in a URL are exchanged for a token, and again when etcd has
//! forgotten the token.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use percent_encoding::percent_decode_str;
use reqwest::{Response, StatusCode, Url, header::AUTHORIZATION};
use serde_json::{Value, json};
use service_kit::{Secret, input, peer::causes};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::strategy::session::{Answer, CALL_MAX};

/// How long one of several members may take. Three tries fit into [`CALL_MAX`].
const TRY_MAX: Duration = Duration::from_millis(650);
/// The pause before the next try, so that a cluster that is down gets no flood of calls.
const PAUSE: Duration = Duration::from_millis(25);

#[derive(Debug)]
pub(super) struct Members {
    http: reqwest::Client,
    /// Without user and password.
    urls: Vec<Url>,
    /// Counts the changes of the member, and so selects the current one.
    changes: AtomicUsize,
    failures: AtomicUsize,
    /// The body of a login.
    login: Option<Secret>,
    /// Locked during a login, so that only one runs: etcd checks the password with a slow hash.
    token: Mutex<Option<Secret>>,
}

/// Why a try has failed.
enum Failure {
    /// Another try may succeed.
    Member(String),
    /// Each member would refuse it.
    Refused(String),
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        Self::Member(causes(&error))
    }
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
            http: service_kit::http_client(),
            urls,
            changes: AtomicUsize::new(0),
            failures: AtomicUsize::new(0),
            login,
            token: Mutex::new(None),
        })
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
            let answer = async { read(self.send(member, path, body).await?).await };
            let why = match timeout(try_max.min(CALL_MAX.saturating_sub(called.elapsed())), answer).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(Failure::Refused(why))) => return Err(why),
                Ok(Err(Failure::Member(why))) => why,
                Err(_) => format!("{} did not answer in time", self.url(member, path)),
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
        match self.send(self.current_member(), path, body).await {
            Ok(response) => Ok(Messages { response, received: 0 }),
            Err(Failure::Member(why) | Failure::Refused(why)) => Err(why),
        }
    }

    async fn send(&self, member: usize, path: &str, body: &Value) -> Result<Response, Failure> {
        let request = self.http.post(self.url(member, path)).json(body);
        let Some(token) = self.token(member).await? else { return Ok(request.send().await?) };
        let response = request.header(AUTHORIZATION, token.expose()).send().await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.token.lock().await.take_if(|current| *current == token);
            return Err(Failure::Member("etcd has rejected the token of its login".to_owned()));
        }
        Ok(response)
    }

    /// Returns the token of the user, if there is a user.
    async fn token(&self, member: usize) -> Result<Option<Secret>, Failure> {
        let Some(login) = &self.login else { return Ok(None) };
        let mut token = self.token.lock().await;
        if token.is_none() {
            let request =
                self.http.post(self.url(member, "auth/authenticate")).body(login.expose().to_owned());
            let response = request.send().await?;
            let answer = read(response).await?;
            *token = answer["token"].as_str().and_then(Secret::new);
        }
        Ok(token.clone())
    }

    fn url(&self, member: usize, path: &str) -> String {
        format!("{}{path}", self.urls[member % self.urls.len()])
    }
}

async fn read(response: Response) -> Result<Value, Failure> {
    let status = response.status();
    let url = response.url().clone();
    let text = response.text().await?;
    match serde_json::from_str::<Value>(&text) {
        // A stream, such as that of a keep-alive, reports its error in the body.
        Ok(answer) if status.is_success() && answer["error"].is_null() => Ok(answer),
        _ => {
            let why = format!("{url} answered {status} {text:.200}");
            let is_final = status.is_client_error() && status != StatusCode::REQUEST_TIMEOUT;
            Err(if is_final { Failure::Refused(why) } else { Failure::Member(why) })
        }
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
                chunk.ok_or("the stream has ended")?.iter().filter(|byte| **byte == b'\n').count();
        }
        Ok(())
    }
}
