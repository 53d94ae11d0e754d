//! [`Instance`]: one instance of another service, and how a request reaches it.
//!
//! An instance comes from a fixed list of URLs, or from DNS discovery. Either way, the wrong program may be
//! at its address. So a request names the expected service or process in a header, and our other services or
//! processes reject it with 421. Each request's result also updates the instance's [`Health`].

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use kit_text::input;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::health::{Health, Status};
use super::identity_check::{service_in, why_wrong};
use crate::calling::identity::{EXPECTED_RUN, EXPECTED_SERVICE, Identity};
use crate::calling::outgoing::{NoResponse, Outgoing};

/// The name of the calling instance, for the log. Several instances can share one process and its log.
pub(super) type CallerName = Arc<OnceLock<String>>;

/// One instance of a service.
#[derive(Debug)]
pub struct Instance {
    url: String,
    caller: CallerName,
    /// What a discovered instance reported about itself. `None` for an instance of a fixed list.
    pub(super) identity: Option<Identity>,
    /// The service that a URL of a fixed list must lead to. Unset with DNS discovery, which verifies the
    /// service itself.
    pub(super) expected_service: OnceLock<&'static str>,
    /// The service that identified itself at the last check. A peer with a single URL may never be checked.
    actual_service: Mutex<Option<String>>,
    is_wrong_url_logged: AtomicBool,
    health_headers: Mutex<HeaderMap>,
    health: Mutex<Health>,
    /// Notified to abort the in-flight requests.
    aborted: Notify,
    /// Consecutive discovery rounds in which the instance was not found at its address.
    misses: AtomicU32,
    /// Cancelled when discovery removes the instance from its list.
    pub(super) forgotten: CancellationToken,
}

impl Instance {
    pub(super) fn fixed(url: &str, caller: CallerName) -> Self {
        Self::new(url.to_owned(), None, Status::Serving, caller)
    }

    pub(super) fn discovered(identity: Identity, caller: CallerName) -> Self {
        Self::new(format!("http://{}", identity.address), Some(identity), Status::Starting, caller)
    }

    fn new(url: String, identity: Option<Identity>, status: Status, caller: CallerName) -> Self {
        Self {
            url,
            caller,
            identity,
            expected_service: OnceLock::new(),
            actual_service: Mutex::default(),
            is_wrong_url_logged: AtomicBool::new(false),
            health_headers: Mutex::default(),
            health: Health::new(status, Instant::now()).into(),
            aborted: Notify::new(),
            misses: AtomicU32::new(0),
            forgotten: CancellationToken::new(),
        }
    }

    /// Returns the base URL, without a trailing slash.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the name of an instance that was found by DNS.
    pub fn name(&self) -> Option<&str> {
        self.identity.as_ref().map(|identity| identity.instance.as_str())
    }

    /// Returns the health status as of the last check or request.
    pub fn status(&self) -> Status {
        if self.why_wrong().is_some() { Status::Unreachable } else { self.health.lock().status }
    }

    /// Returns why the instance is not serving.
    pub fn reason(&self) -> Option<String> {
        self.why_wrong().or_else(|| self.health.lock().reason.clone())
    }

    /// Returns why an instance that is ready cannot do the work of `service`, as of its last check.
    pub fn why_unable(&self, service: &str) -> Option<String> {
        let cannot_reach = self.health.lock().details.cannot_reach.clone();
        let wrong_service = why_wrong(service, self.actual_service.lock().as_deref());
        wrong_service.or(cannot_reach.map(|peer| format!("it cannot reach {peer}")))
    }

    /// Returns why the URL is wrong, if the last check found another of our services there.
    pub fn why_wrong(&self) -> Option<String> {
        why_wrong(self.expected_service.get()?, self.actual_service.lock().as_deref())
    }

    /// Returns the response headers of the last health check. They are empty if it got no response.
    pub fn health_headers(&self) -> HeaderMap {
        self.health_headers.lock().clone()
    }

    pub(super) fn record_health_headers(&self, response: Option<&Response<Bytes>>) {
        *self.health_headers.lock() = response.map_or_default(|response| response.headers().clone());
    }

    /// Records which of our services, if any, responded at the URL.
    pub(super) fn record_service(&self, service: Option<String>) {
        if service.as_deref() == self.expected_service.get().copied() {
            self.is_wrong_url_logged.store(false, Relaxed);
        }
        *self.actual_service.lock() = service;
    }

    /// Logs a wrong URL, but only once until the URL is correct again.
    pub(super) fn log_wrong_url(&self, why_wrong: Option<&str>) {
        let Some(reason) = why_wrong else { return };
        let Some(expected) = self.expected_service.get() else { return };

        let was_logged = self.is_wrong_url_logged.swap(true, Relaxed);
        if !was_logged {
            tracing::warn!(url = input::without_password(&self.url), expected, "{reason}");
        }
    }

    /// Applies `change` to the health, and logs if the status has changed.
    pub(super) fn change_health(&self, change: impl FnOnce(&mut Health)) {
        let mut health = self.health.lock();
        let from = health.status;
        change(&mut health);

        if health.status != from {
            let url = input::without_password(&self.url);
            let to = health.status;
            let detail = &health.reason;
            tracing::info!(
                service.instance = self.caller.get(),
                upstream = self.name().or(self.expected_service.get().copied()),
                %url,
                ?from,
                ?to,
                detail,
                "upstream health changed"
            );
        }
    }

    /// Whether the instance has been unresponsive for so long that requests should stop waiting for it.
    pub(super) fn is_lost(&self) -> bool {
        self.health.lock().is_lost(Instant::now())
    }

    /// Aborts the requests that are currently in flight. Their outcome is unknown.
    pub(super) fn abort_requests(&self) {
        self.aborted.notify_waiters();
    }

    /// Records that the instance is still at its address.
    pub(super) fn reset_misses(&self) {
        self.misses.store(0, Relaxed);
    }

    /// Records that discovery did not find the instance. Returns the number of consecutive misses.
    pub(super) fn record_miss(&self) -> u32 {
        self.misses.fetch_add(1, Relaxed) + 1
    }

    /// Sends a request, reads the whole response, and updates the instance's health. Sends nothing to a URL
    /// that is known to be wrong.
    pub async fn send(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        timeout: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        match self.why_wrong() {
            Some(reason) => Err(self.not_sent_error(&reason)),
            None => self.send_even_if_wrong(http, request, timeout).await,
        }
    }

    fn not_sent_error(&self, reason: &str) -> NoResponse {
        NoResponse::NotSent(format!("{}: {reason}", input::without_password(&self.url)))
    }

    /// Like [`Self::send`], even if the URL is known to be wrong. Health checks need this, because the right
    /// service may own the port by now.
    pub(super) async fn send_even_if_wrong(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        timeout: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        let sent_at = Instant::now();
        let result = tokio::select! {
            biased;
            result = self.send_addressed(http, request, timeout) => result,
            () = self.aborted.notified() => Err(
                NoResponse::Lost("the instance has stopped responding".to_owned())
            ),
        };

        match &result {
            Ok(_) => {
                // An overloaded instance can miss discovery probes, but must stay listed while it serves
                // requests.
                self.reset_misses();
                self.change_health(|health| health.record_response(Instant::now()));
            }
            Err(error) => self.change_health(|health| health.record_failure(error, sent_at)),
        }
        result
    }

    /// Sends the request with the header that names its recipient, if one is known.
    async fn send_addressed(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        timeout: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        match (&self.identity, self.expected_service.get()) {
            (Some(identity), _) => {
                let sending = self.send_to_process(http, request.clone(), identity.run_id);
                let result = tokio::time::timeout(timeout, sending).await;
                result.unwrap_or(Err(NoResponse::Timeout))
            }
            (None, Some(expected)) => self.send_to_service(http, request.clone(), expected, timeout).await,
            (None, None) => request.send(http, &self.url, timeout).await,
        }
    }

    /// Names the expected service in a header, so that any other service rejects the request even between
    /// checks.
    async fn send_to_service(
        &self,
        http: &reqwest::Client,
        mut request: Outgoing,
        expected: &'static str,
        timeout: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        request.headers.insert(EXPECTED_SERVICE, HeaderValue::from_static(expected));
        let response = request.send(http, &self.url, timeout).await?;
        if response.status() == StatusCode::MISDIRECTED_REQUEST
            && let Some(reason) = why_wrong(expected, service_in(&response).as_deref())
        {
            self.log_wrong_url(Some(&reason));
            return Err(self.not_sent_error(&reason));
        }
        Ok(response)
    }

    /// Sends the request to a discovered instance. Only the process with this `run_id` executes it.
    async fn send_to_process(
        &self,
        http: &reqwest::Client,
        mut request: Outgoing,
        run_id: u64,
    ) -> Result<Response<Bytes>, NoResponse> {
        let gone_message = || format!("the instance at {} is gone", self.url);
        if self.forgotten.is_cancelled() {
            return Err(NoResponse::NotSent(gone_message()));
        }

        request.headers.insert(EXPECTED_RUN, run_id.into());
        // A machine that vanishes closes no connection, so the request would wait for its whole timeout.
        match self.forgotten.run_until_cancelled(request.send_over_network(http, &self.url)).await {
            None => Err(NoResponse::Lost(gone_message())),
            // Another process has the address now, and has not executed the request.
            Some(Ok(response)) if response.status() == StatusCode::MISDIRECTED_REQUEST => {
                Err(NoResponse::NotSent(gone_message()))
            }
            Some(result) => result,
        }
    }
}

/// The instances of a service that are known now.
#[derive(Debug, Default)]
pub(super) struct KnownInstances {
    pub(super) instances: Vec<Arc<Instance>>,
    /// The most recent discovery error.
    pub(super) last_error: Option<String>,
    pub(super) caller: CallerName,
}

impl KnownInstances {
    /// Whether there is an instance, or an error that explains why there is none.
    pub(super) fn has_result(&self) -> bool {
        !self.instances.is_empty() || self.last_error.is_some()
    }

    /// Whether the identity of any discovered instance matches.
    pub(super) fn any_identity(&self, predicate: impl Fn(&Identity) -> bool) -> bool {
        self.instances.iter().filter_map(|instance| instance.identity.as_ref()).any(predicate)
    }
}
