//! [`Instance`]: one instance of another service, and how a request reaches it.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use http::{Response, StatusCode};
use parking_lot::Mutex;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::identity::{EXPECTED_RUN, Identity};
use crate::outgoing::{NoResponse, Outgoing};

/// Whether an instance should get requests, best first. An instance of a fixed list is always `Serving`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// It has become ready, and has answered since then.
    Serving,
    /// It still serves requests, but has announced its stop.
    Stopping,
    /// It answers, but has not been ready yet.
    Starting,
    /// It has not accepted the last connection, or not answered the last check.
    Unreachable,
}

/// One instance of a service.
#[derive(Debug)]
pub struct Instance {
    url: String,
    /// Missing for an instance of a fixed list.
    pub(super) identity: Option<Identity>,
    status: Mutex<Status>,
    /// Checks in a row that the instance has not answered.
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
            status: status.into(),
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
        *self.status.lock()
    }

    /// Records a check that the instance has answered.
    pub(super) fn note_answer(&self, status: Status) {
        *self.status.lock() = status;
        self.misses.store(0, Relaxed);
    }

    /// Records a check without an answer. Returns how many there were in a row.
    pub(super) fn note_miss(&self) -> u32 {
        *self.status.lock() = Status::Unreachable;
        self.misses.fetch_add(1, Relaxed) + 1
    }

    /// Sends a request, and reads the whole response.
    pub async fn send(
        &self,
        http: &reqwest::Client,
        request: &Outgoing,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        let Some(identity) = &self.identity else { return request.send(http, &self.url, limit).await };
        let result = timeout(limit, self.send_to_run(http, request.clone(), identity.run_id)).await;
        match result {
            // An overloaded instance can miss its checks, and must not be forgotten while it answers requests.
            Ok(Ok(_)) => self.misses.store(0, Relaxed),
            Ok(Err(NoResponse::NotSent(_))) => *self.status.lock() = Status::Unreachable,
            _ => {}
        }
        result.unwrap_or(Err(NoResponse::Timeout))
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
