//! [`Instance`]: one instance of another service, and how a request reaches it.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::health::{Health, Status};
use super::identity_check::{service_in, why_wrong};
use crate::calling::outgoing::{NoResponse, Outgoing};
use crate::input;
use crate::serving::identity::{EXPECTED_RUN, EXPECTED_SERVICE, Identity};

/// The name of the calling instance, for the log. Several instances can share one process and its log.
pub(super) type Caller = Arc<OnceLock<String>>;

/// One instance of a service.
#[derive(Debug)]
pub struct Instance {
    url: String,
    caller: Caller,
    /// Missing for an instance of a fixed list.
    pub(super) identity: Option<Identity>,
    /// The service that a URL of a fixed list must lead to. Unset with DNS discovery, which verifies the
    /// service itself.
    pub(super) expected: OnceLock<&'static str>,
    /// The service that identified itself at the last check. A peer with a single URL may never be checked.
    found: Mutex<Option<String>>,
    /// Whether the wrong URL has been logged.
    is_reported: AtomicBool,
    health: Mutex<Health>,
    /// Notified to abort the in-flight requests.
    aborted: Notify,
    /// Consecutive discovery rounds in which the instance was not found at its address.
    misses: AtomicU32,
    pub(super) forgotten: CancellationToken,
}

impl Instance {
    pub(super) fn fixed(url: &str, caller: Caller) -> Self {
        Self::new(url.to_owned(), None, Status::Serving, caller)
    }

    pub(super) fn found(identity: Identity, caller: Caller) -> Self {
        Self::new(format!("http://{}", identity.address), Some(identity), Status::Starting, caller)
    }

    fn new(url: String, identity: Option<Identity>, status: Status, caller: Caller) -> Self {
        Self {
            url,
            caller,
            identity,
            expected: OnceLock::new(),
            found: Mutex::default(),
            is_reported: AtomicBool::new(false),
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
    pub fn hindrance(&self, service: &str) -> Option<String> {
        let cannot_reach = self.health.lock().details.cannot_reach.clone();
        why_wrong(service, self.found.lock().as_deref())
            .or(cannot_reach.map(|peer| format!("it cannot reach {peer}")))
    }

    /// Returns why the URL is wrong, if the last check found another of our services there.
    pub fn why_wrong(&self) -> Option<String> {
        why_wrong(self.expected.get()?, self.found.lock().as_deref())
    }

    pub(super) fn note_found(&self, service: Option<String>) {
        if service.as_deref() == self.expected.get().copied() {
            self.is_reported.store(false, Relaxed);
        }
        *self.found.lock() = service;
    }

    /// Logs a wrong URL, but only once until the URL is correct again.
    pub(super) fn report(&self, why_wrong: Option<&str>) {
        if let (Some(why), Some(expected)) = (why_wrong, self.expected.get())
            && !self.is_reported.swap(true, Relaxed)
        {
            tracing::warn!(url = input::without_password(&self.url), expected, "{why}");
        }
    }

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
                upstream = self.name().or(self.expected.get().copied()),
                %url,
                ?from,
                ?to,
                detail,
                "upstream health changed"
            );
        }
    }

    pub(super) fn is_lost(&self) -> bool {
        self.health.lock().is_lost(Instant::now())
    }

    /// Aborts the requests that are currently in flight. Their outcome is unknown.
    pub(super) fn abort_requests(&self) {
        self.aborted.notify_waiters();
    }

    /// Records that the instance is still at its address.
    pub(super) fn note_presence(&self) {
        self.misses.store(0, Relaxed);
    }

    /// Records that discovery did not find the instance. Returns the number of consecutive misses.
    pub(super) fn note_miss(&self) -> u32 {
        self.misses.fetch_add(1, Relaxed) + 1
    }

    /// Sends a request, reads the whole response, and updates the instance's health. Sends nothing to a URL
    /// that is known to be wrong.
    pub async fn send(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        match self.why_wrong() {
            Some(why) => Err(self.not_sent(&why)),
            None => self.send_unchecked(http, request, limit).await,
        }
    }

    fn not_sent(&self, why: &str) -> NoResponse {
        NoResponse::NotSent(format!("{}: {why}", input::without_password(&self.url)))
    }

    /// Sends a request even to a wrong URL. Health checks need this, because the right service may own the
    /// port by now.
    pub(super) async fn send_unchecked(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        let sent_at = Instant::now();
        let result = tokio::select! {
            biased;
            result = self.send_within(http, request, limit) => result,
            () = self.aborted.notified() => Err(
                NoResponse::Lost("the instance has stopped responding".to_owned())
            ),
        };
        match &result {
            Ok(_) => {
                // An overloaded instance can miss discovery probes, but must stay listed while it serves
                // requests.
                self.note_presence();
                self.change_health(|health| health.note_response(Instant::now()));
            }
            Err(error) => self.change_health(|health| health.note_failure(error, sent_at)),
        }
        result
    }

    async fn send_within(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        match (&self.identity, self.expected.get()) {
            (Some(identity), _) => {
                let result = timeout(limit, self.send_to_run(http, request.clone(), identity.run_id)).await;
                result.unwrap_or(Err(NoResponse::Timeout))
            }
            (None, Some(expected)) => self.send_to_service(http, request.clone(), expected, limit).await,
            (None, None) => request.send(http, &self.url, limit).await,
        }
    }

    /// Names the expected service in a header, so that any other service rejects the request even between
    /// checks.
    async fn send_to_service(
        &self,
        http: &reqwest::Client,
        mut request: Outgoing,
        expected: &'static str,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        request.headers.insert(EXPECTED_SERVICE, HeaderValue::from_static(expected));
        let response = request.send(http, &self.url, limit).await?;
        if response.status() == StatusCode::MISDIRECTED_REQUEST
            && let Some(why) = why_wrong(expected, service_in(&response).as_deref())
        {
            self.report(Some(&why));
            return Err(self.not_sent(&why));
        }
        Ok(response)
    }

    async fn send_to_run(
        &self,
        http: &reqwest::Client,
        mut request: Outgoing,
        run_id: u64,
    ) -> Result<Response<Bytes>, NoResponse> {
        let has_gone = || format!("the instance at {} is gone", self.url);
        if self.forgotten.is_cancelled() {
            return Err(NoResponse::NotSent(has_gone()));
        }
        request.headers.insert(EXPECTED_RUN, run_id.into());
        // A machine that vanishes closes no connection, so the request would wait for its whole timeout.
        match self.forgotten.run_until_cancelled(request.send_over_network(http, &self.url)).await {
            None => Err(NoResponse::Lost(has_gone())),
            // Another process has the address now, and has not executed the request.
            Some(Ok(response)) if response.status() == StatusCode::MISDIRECTED_REQUEST => {
                Err(NoResponse::NotSent(has_gone()))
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
    pub(super) caller: Caller,
}

impl KnownInstances {
    pub(super) fn has_result(&self) -> bool {
        !self.instances.is_empty() || self.last_error.is_some()
    }

    pub(super) fn has(&self, is_wanted: impl Fn(&Identity) -> bool) -> bool {
        self.instances.iter().filter_map(|instance| instance.identity.as_ref()).any(is_wanted)
    }
}
