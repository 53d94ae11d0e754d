//! [`Instance`]: one instance of another service, and how a request reaches it.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::health::{Health, Status};
use crate::health::Remarks;
use crate::identity::{EXPECTED_RUN, EXPECTED_SERVICE, Identity};
use crate::input;
use crate::outgoing::{NoResponse, Outgoing};

/// One instance of a service.
#[derive(Debug)]
pub struct Instance {
    url: String,
    /// Missing for an instance of a fixed list.
    pub(super) identity: Option<Identity>,
    /// The service that the URL of a fixed list must lead to.
    pub(super) service: OnceLock<&'static str>,
    health: Mutex<Health>,
    /// Wakes the requests that wait for a response.
    given_up: Notify,
    /// Rounds in a row in which the search by DNS has not found the instance at its address.
    misses: AtomicU32,
    pub(super) forgotten: CancellationToken,
}

impl Instance {
    pub(super) fn fixed(url: &str) -> Self {
        Self::new(url.to_owned(), None, Status::Serving)
    }

    pub(super) fn found(identity: Identity) -> Self {
        Self::new(format!("http://{}", identity.address), Some(identity), Status::Starting)
    }

    fn new(url: String, identity: Option<Identity>, status: Status) -> Self {
        Self {
            url,
            identity,
            service: OnceLock::new(),
            health: Health::new(status, Instant::now()).into(),
            given_up: Notify::new(),
            misses: AtomicU32::new(0),
            forgotten: CancellationToken::new(),
        }
    }

    /// Returns the base URL, without a slash at the end.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the name of an instance that was found by DNS.
    pub fn name(&self) -> Option<&str> {
        self.identity.as_ref().map(|identity| identity.instance.as_str())
    }

    /// Returns what the last check or request has shown.
    pub fn status(&self) -> Status {
        self.health.lock().status
    }

    /// Returns why the instance is not serving.
    pub fn reason(&self) -> Option<String> {
        self.health.lock().reason.clone()
    }

    /// Returns why an instance that is ready cannot do the work of `service`, as of its last check.
    pub fn hindrance(&self, service: &str) -> Option<String> {
        let remarks = &self.health.lock().remarks;
        match &remarks.service {
            Some(other) if other != service => Some(wrong_url(other)),
            _ => remarks.cannot_reach.as_ref().map(|peer| format!("it cannot reach {peer}")),
        }
    }

    /// Says which other service has answered at this URL. Returns nothing for the right one, and if that is unknown.
    pub fn why_wrong(&self) -> Option<String> {
        self.why_wrong_by(&self.health.lock().remarks)
    }

    pub(super) fn why_wrong_by(&self, remarks: &Remarks) -> Option<String> {
        let (found, expected) = (remarks.service.as_deref()?, *self.service.get()?);
        (found != expected).then(|| wrong_url(found))
    }

    pub(super) fn was_checked(&self) -> bool {
        self.health.lock().was_checked
    }

    pub(super) fn change_health(&self, change: impl FnOnce(&mut Health)) {
        let mut health = self.health.lock();
        let (from, was_wrong) = (health.status, self.why_wrong_by(&health.remarks).is_some());
        change(&mut health);
        let url = || input::without_password(&self.url);
        if let Some(why) = self.why_wrong_by(&health.remarks) {
            if !was_wrong {
                tracing::warn!(url = url(), expected = self.service.get(), "{why}");
            }
            (health.status, health.reason) = (Status::Unreachable, Some(why));
        } else if health.status != from {
            let (to, detail) = (health.status, &health.reason);
            tracing::info!(url = url(), ?from, ?to, detail, "the health of an instance changed");
        }
    }

    pub(super) fn is_lost(&self) -> bool {
        self.health.lock().is_lost(Instant::now())
    }

    /// Ends the requests that wait for a response now. Their outcome is unknown.
    pub(super) fn give_up_requests(&self) {
        self.given_up.notify_waiters();
    }

    /// Records that the instance is still at its address.
    pub(super) fn note_presence(&self) {
        self.misses.store(0, Relaxed);
    }

    /// Records that the search has not found the instance. Returns how often that has happened in a row.
    pub(super) fn note_miss(&self) -> u32 {
        self.misses.fetch_add(1, Relaxed) + 1
    }

    /// Sends a request, and reads the whole response. Notes what that shows about the health of the instance.
    pub async fn send(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        let sent_at = Instant::now();
        let result = tokio::select! {
            biased;
            result = self.send_within(http, request, limit) => result,
            () = self.given_up.notified() => Err(NoResponse::Lost("the instance has stopped answering".to_owned())),
        };
        match &result {
            Ok(_) => {
                // An overloaded instance can miss the search, and must not be forgotten while it answers requests.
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
        match (&self.identity, self.service.get()) {
            (Some(identity), _) => {
                let result = timeout(limit, self.send_to_run(http, request.clone(), identity.run_id)).await;
                result.unwrap_or(Err(NoResponse::Timeout))
            }
            (None, Some(service)) => self.send_to_service(http, request.clone(), service, limit).await,
            (None, None) => request.send(http, &self.url, limit).await,
        }
    }

    async fn send_to_service(
        &self,
        http: &reqwest::Client,
        mut request: Outgoing,
        service: &'static str,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        request.headers.insert(EXPECTED_SERVICE, HeaderValue::from_static(service));
        let response = request.send(http, &self.url, limit).await?;
        if response.status() == StatusCode::MISDIRECTED_REQUEST
            && let Ok(remarks) = serde_json::from_slice(response.body())
            && let Some(why) = self.why_wrong_by(&remarks)
        {
            self.change_health(|health| health.remarks = remarks);
            // That service has not executed the request, so the next instance can get it.
            return Err(NoResponse::NotSent(format!("{}: {why}", input::without_password(&self.url))));
        }
        Ok(response)
    }

    async fn send_to_run(
        &self,
        http: &reqwest::Client,
        mut request: Outgoing,
        run_id: u64,
    ) -> Result<Response<Bytes>, NoResponse> {
        let has_gone = || format!("the instance at {} has gone", self.url);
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

pub(super) fn wrong_url(found: &str) -> String {
    format!("it is {found}, so this URL is wrong")
}

/// The instances of a service that are known now.
#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) instances: Vec<Arc<Instance>>,
    /// The last thing that has gone wrong.
    pub(super) trouble: Option<String>,
}

impl Known {
    pub(super) fn has_result(&self) -> bool {
        !self.instances.is_empty() || self.trouble.is_some()
    }

    pub(super) fn has(&self, is_wanted: impl Fn(&Identity) -> bool) -> bool {
        self.instances.iter().filter_map(|instance| instance.identity.as_ref()).any(is_wanted)
    }
}
