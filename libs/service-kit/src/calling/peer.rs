//! [`Peer`]: calls from one service to another.
//!
//! A call over a network has three outcomes, and confusing two of them loses money: it was **done**, it was
//! **not done**, or the outcome is **unknown** (a timeout, a reset, a 500). After an unknown outcome the
//! caller sends *the same request* again; the other service recognizes it by the id that the caller chose.
//!
//! [`Problem::failure`] says which of these an error response means.
//!
//! A peer's instances share one database, so any of them can serve a call. [`Instances`] tracks their health.
//! Calls go round-robin to the healthiest, and one that refuses the connection is skipped.

use std::collections::HashMap;
use std::panic::Location;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Response};
use parking_lot::Mutex;
use reqwest::header::{CONTENT_TYPE, HeaderMap, RETRY_AFTER};
use reqwest::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use service_core::problem::{Failure, Problem};
use service_core::retries::Attempts;

use crate::calling::header_check::HeaderCheck;
use crate::calling::instances::{Instances, chosen_index, is_dns_url};
use crate::calling::outgoing::{NoResponse, Outgoing};
use crate::observing::traces;

/// The retry delay if the service did not specify one.
const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(1);

/// Why a call did not succeed, by what the caller can do next.
#[derive(Debug, Clone, thiserror::Error)]
#[expect(missing_docs, reason = "the fields are the name of the peer and the reason")]
pub enum CallError {
    /// A 4xx: not done, and a retry would not change that.
    #[error("{peer} refused: {problem}")]
    Rejected { peer: &'static str, problem: Problem },
    /// 503 or 429 with `Retry-After`: not done, a retry may succeed.
    #[error("{peer} is busy: {problem}")]
    Busy { peer: &'static str, problem: Problem },
    /// No instance accepted the connection: not done.
    #[error("cannot reach {peer}: {reason}")]
    Unreachable { peer: &'static str, reason: String },
    /// Done or not done: send the same request again to find out.
    #[error("the outcome at {peer} is unknown: {reason}")]
    Unknown {
        peer: &'static str,
        reason: String,
        /// The error that the other service sent, if any.
        problem: Option<Problem>,
    },
}

impl CallError {
    /// Returns the problem that the other service sent, if nothing was done.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Rejected { problem, .. } | Self::Busy { problem, .. } => Some(problem),
            Self::Unreachable { .. } | Self::Unknown { .. } => None,
        }
    }

    /// Returns the slug of the problem, or "".
    pub fn slug(&self) -> &str {
        self.problem().map_or_default(|problem| problem.slug.as_ref())
    }
}

/// Forwards the other service's rejection. An unreachable service or an unknown outcome becomes a 503.
impl From<CallError> for Problem {
    fn from(error: CallError) -> Self {
        let detail = error.to_string();
        match error {
            CallError::Rejected { problem, .. } | CallError::Busy { problem, .. } => problem,
            CallError::Unreachable { peer, .. } => {
                Self::busy(format!("{peer}-unavailable"), RETRY_AFTER_DEFAULT).detail(detail)
            }
            CallError::Unknown { .. } => Self::outcome_unknown().detail(detail),
        }
    }
}

/// A load-balancing client for another service. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Peer {
    inner: Arc<Inner>,
    call_check: Option<Arc<dyn HeaderCheck>>,
}

#[derive(Debug)]
struct Inner {
    name: &'static str,
    instances: Instances,
    health_checks: HealthChecks,
    /// A round-robin counter per call site. With a shared counter, two alternating calls would each reach
    /// only every second instance.
    call_counters: Mutex<HashMap<CallSite, usize>>,
    /// Whether a response of this service has passed the [`HeaderCheck`].
    has_passed_check: AtomicBool,
    http: reqwest::Client,
    timeout: Duration,
}

/// Whether a peer checks its instances' health by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HealthChecks {
    Background,
    Off,
}

/// Identifies a kind of call by its source location. The URL path is unsuitable because it contains ids.
type CallSite = &'static Location<'static>;

impl Inner {
    /// Advances the round-robin counter of this call site.
    fn next_call_number(&self, call_site: CallSite) -> usize {
        let mut call_counters = self.call_counters.lock();
        // A random start, so that callers do not all begin with the same instance.
        let counter = call_counters.entry(call_site).or_insert_with(|| rand::random::<u16>().into());
        *counter = counter.wrapping_add(1);
        *counter
    }

    /// Starts the background checks, if this peer has them and they are not running yet.
    fn start_health_checks(&self) {
        if self.health_checks == HealthChecks::Background {
            self.instances.start_health_checks(&self.http);
        }
    }
}

/// A successful response.
#[derive(Debug, Clone)]
pub struct PeerResponse<T> {
    /// The status, a 2xx.
    pub status: StatusCode,
    /// The parsed body. An empty body reads as JSON `null`, so `()` and `Option<_>` fit.
    pub body: T,
}

impl Peer {
    /// A peer with these instances, or with those behind one `dns+http://` URL. `timeout` limits each attempt
    /// of a call, unless the call has its own.
    ///
    /// Health checks run in the background, unless a single fixed URL leaves nothing to choose from.
    pub fn new(
        http: &reqwest::Client,
        name: &'static str,
        base_urls: &[String],
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        let has_choice = base_urls.len() > 1 || base_urls.iter().any(|url| is_dns_url(url));
        let health_checks = if has_choice { HealthChecks::Background } else { HealthChecks::Off };
        Self::build(http, name, base_urls, timeout, health_checks)
    }

    /// Like [`Self::new`], for a caller that runs [`Instances::check`] at its own intervals.
    pub fn checked_by_caller(
        http: &reqwest::Client,
        name: &'static str,
        base_urls: &[String],
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        Self::build(http, name, base_urls, timeout, HealthChecks::Off)
    }

    fn build(
        http: &reqwest::Client,
        name: &'static str,
        base_urls: &[String],
        timeout: Duration,
        health_checks: HealthChecks,
    ) -> anyhow::Result<Self> {
        let instances = Instances::new(name, base_urls)?;
        let inner = Inner {
            name,
            instances,
            health_checks,
            call_counters: Mutex::default(),
            has_passed_check: AtomicBool::new(false),
            http: http.clone(),
            timeout,
        };
        inner.start_health_checks();
        Ok(Self { inner: Arc::new(inner), call_check: None })
    }

    /// Sends work only to instances of the [`crate::service::HttpService`] with this name. A URL that
    /// leads to another of our services is skipped, and reported in the log and at `/readyz`.
    #[must_use]
    pub fn only_to(self, service: &'static str) -> Self {
        self.inner.instances.expect_service(service);
        self
    }

    /// Applies `check` to each call.
    #[must_use]
    pub fn checked_with(self, check: impl HeaderCheck + 'static) -> Self {
        Self { call_check: Some(Arc::new(check)), ..self }
    }

    /// Asks each instance for `/healthz`, which renews its
    /// [`health_headers`](crate::instances::Instance::health_headers). Both sides run their
    /// [`HeaderCheck`]. An instance has a second to respond.
    pub async fn identify(&self) {
        let check = self.call_check.as_deref();
        let responses = self.inner.instances.identify(&self.inner.http, &healthz_request(check)).await;
        let Some(check) = check else { return };
        for headers in responses {
            if check.check(&headers, false).await.is_ok() {
                self.inner.has_passed_check.store(true, Relaxed);
            }
        }
    }

    /// The base URLs as they were configured, without a trailing slash.
    pub fn base_urls(&self) -> &[String] {
        self.inner.instances.configured_urls()
    }

    /// The instances that get the calls.
    pub fn instances(&self) -> &Instances {
        &self.inner.instances
    }

    /// Checks that an instance of this service responds, ready or not. The error begins with the name of the
    /// service.
    pub(crate) async fn ping(&self) -> Result<(), String> {
        let Inner { name, instances, http, .. } = &*self.inner;
        instances.ping(name, http).await.map_err(|reason| format!("{name} ({reason})"))
    }

    /// Prepares a `GET` request.
    #[track_caller]
    pub fn get(&self, path: impl Into<String>) -> Call<'_> {
        self.call(Method::GET, path)
    }

    /// Prepares a `PUT` request.
    #[track_caller]
    pub fn put(&self, path: impl Into<String>) -> Call<'_> {
        self.call(Method::PUT, path)
    }

    /// Prepares a `POST` request.
    #[track_caller]
    pub fn post(&self, path: impl Into<String>) -> Call<'_> {
        self.call(Method::POST, path)
    }

    /// Prepares a `DELETE` request.
    #[track_caller]
    pub fn delete(&self, path: impl Into<String>) -> Call<'_> {
        self.call(Method::DELETE, path)
    }

    #[track_caller]
    fn call(&self, method: Method, path: impl Into<String>) -> Call<'_> {
        let request = Outgoing::new(method, path);
        Call {
            peer: &self.inner,
            check: self.call_check.as_deref(),
            call_site: Location::caller(),
            request,
            timeout: self.inner.timeout,
        }
    }
}

/// A request builder for one call to a [`Peer`].
#[derive(Debug, Clone)]
#[must_use = "nothing is sent until `.send()`"]
pub struct Call<'p> {
    peer: &'p Inner,
    check: Option<&'p dyn HeaderCheck>,
    call_site: CallSite,
    request: Outgoing,
    timeout: Duration,
}

impl Call<'_> {
    /// Sends this as the JSON body.
    pub fn json(mut self, body: &impl Serialize) -> Self {
        self.request.body = serde_json::to_vec(body).expect("plain data with string keys").into();
        self.request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        self
    }

    /// Propagates the incoming request's context as headers.
    pub fn context(mut self, context: impl Into<HeaderMap>) -> Self {
        self.request.headers.extend(context.into());
        self
    }

    /// Sets the timeout for each attempt.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the limit for the response's body, in bytes. The outcome of a longer one is unknown.
    pub fn response_len_max(mut self, len_max: usize) -> Self {
        self.request.response_len_max = len_max;
        self
    }

    /// Sends the request once. Skips instances that refuse the connection.
    pub async fn send<T: DeserializeOwned>(&self) -> Result<PeerResponse<T>, CallError> {
        let Inner { name: peer, instances, http, .. } = self.peer;
        // The peer may have been created outside of a runtime, where its checks could not start.
        self.peer.start_health_checks();
        instances.wait_for_search().await;
        instances.identify_once(http).await;

        let call_number =
            chosen_index(&self.request.headers).unwrap_or_else(|| self.peer.next_call_number(self.call_site));
        let mut request = self.request.clone();
        let is_write = !request.method.is_safe();
        traces::propagate(&mut request.headers);
        if let Some(check) = self.check {
            if is_write {
                if !self.peer.has_passed_check.load(Relaxed) {
                    // Boxed to keep every request's future small.
                    Box::pin(self.check_before_first_write(check, call_number)).await?;
                }
                check.prepare_write().await.map_err(|problem| CallError::Busy { peer, problem })?;
            }
            check.add_headers(&mut request.headers);
        }

        let mut last_refusal = String::new();
        for instance in instances.round_robin(call_number) {
            match instance.send(http, &request, self.timeout).await {
                Ok(response) => {
                    if let Some(check) = self.check.filter(|_| response.status().is_success()) {
                        let checked = check.check(response.headers(), is_write).await;
                        // Its text may say that nothing was done, but this call has been executed.
                        let reason =
                            |problem: Problem| format!("its response was discarded ({})", problem.slug);
                        checked.map_err(|problem| CallError::Unknown {
                            peer,
                            reason: reason(problem),
                            problem: None,
                        })?;
                        if is_write {
                            check.finish_write();
                        }
                    }
                    return classify(peer, &response);
                }
                Err(NoResponse::NotSent(reason)) => last_refusal = reason,
                // The instance may have executed the request, so only the caller can decide to resend it.
                Err(error) => {
                    return Err(CallError::Unknown { peer, reason: error.to_string(), problem: None });
                }
            }
        }
        Err(CallError::Unreachable { peer, reason: instances.why_none().unwrap_or(last_refusal) })
    }

    /// Checks a response to `/healthz`, because the write's own response would come too late to prevent it.
    async fn check_before_first_write(
        &self,
        check: &dyn HeaderCheck,
        call_number: usize,
    ) -> Result<(), CallError> {
        let Inner { name: peer, instances, http, has_passed_check, .. } = self.peer;
        let request = healthz_request(Some(check));
        let mut last_failure = String::new();
        for instance in instances.round_robin(call_number) {
            match instance.send(http, &request, self.timeout).await {
                Ok(response) => {
                    let checked = check.check(response.headers(), false).await;
                    checked.map_err(|problem| CallError::Busy { peer, problem })?;
                    // A proxy responds with 5xx while its instance is down.
                    has_passed_check.fetch_or(!response.status().is_server_error(), Relaxed);
                    return Ok(());
                }
                Err(error) => last_failure = error.to_string(),
            }
        }
        Err(CallError::Unreachable { peer, reason: instances.why_none().unwrap_or(last_failure) })
    }

    /// Retries until the request succeeds or gets [`CallError::Rejected`]. No retry is scheduled later than
    /// `limit` from now. Use it only for idempotent requests.
    ///
    /// Once an attempt has an unknown outcome, only a success or [`CallError::Rejected`] resolves it. A later
    /// attempt that was not executed says nothing about the earlier one.
    pub async fn retry_for<T: DeserializeOwned>(
        &self,
        limit: Duration,
    ) -> Result<PeerResponse<T>, CallError> {
        let mut attempts = Attempts::within(limit);
        let mut unknown_outcome = None;
        loop {
            let error = match self.send().await {
                result @ (Ok(_) | Err(CallError::Rejected { .. })) => return result,
                Err(error) => error,
            };
            if matches!(error, CallError::Unknown { .. }) {
                unknown_outcome = Some(error.clone());
            }
            if !attempts.again().await {
                return Err(unknown_outcome.unwrap_or(error));
            }
        }
    }
}

fn healthz_request(check: Option<&dyn HeaderCheck>) -> Outgoing {
    let mut request = Outgoing::get("/healthz");
    if let Some(check) = check {
        check.add_headers(&mut request.headers);
    }
    request
}

/// Parses a successful response, or turns an error response into the matching [`CallError`].
fn classify<T: DeserializeOwned>(
    peer: &'static str,
    response: &Response<Bytes>,
) -> Result<PeerResponse<T>, CallError> {
    let status = response.status();
    let headers = response.headers();
    let body = response.body().as_ref();
    if status.is_success() {
        let json: &[u8] = if body.is_empty() { b"null" } else { body };
        return match serde_json::from_slice(json) {
            Ok(body) => Ok(PeerResponse { status, body }),
            // Without a readable body, the exact outcome is unknown.
            Err(error) => Err(CallError::Unknown {
                peer,
                reason: format!("{status} with an unreadable body: {error}"),
                problem: None,
            }),
        };
    }

    let mut problem = Problem::decode(status, headers, body);
    // A proxy may send a date in place of seconds.
    if headers.contains_key(RETRY_AFTER) && problem.retry_after.is_none() {
        problem = problem.retry_after(RETRY_AFTER_DEFAULT);
    }
    Err(match problem.failure() {
        Failure::Rejected => CallError::Rejected { peer, problem },
        Failure::Later(_) | Failure::Permanent(_) => CallError::Busy { peer, problem },
        Failure::Unknown => CallError::Unknown { peer, reason: problem.to_string(), problem: Some(problem) },
    })
}
