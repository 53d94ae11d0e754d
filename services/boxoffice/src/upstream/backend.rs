//! [`Backend`]: an instance, together with what the front door knows about its load and its health.
//!
//! The health comes from the prober (`workers/prober.rs`), a task that asks each instance at intervals whether it is ready. A request
//! whose connection is refused also notes that, so the next request avoids the instance without waiting for the prober.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{HeaderValue, header};
use parking_lot::Mutex;
use service_kit::instances::{Instance, Status};
use service_kit::{NoResponse, Outgoing};

use super::filter::headers_for_client;
use crate::domain::topology::{Health, InstanceView};

/// One instance of a service, or one member of the lock cluster.
pub(crate) struct Backend {
    instance: Arc<Instance>,
    http: reqwest::Client,
    authorization: Option<HeaderValue>,
    /// Requests that wait for a response.
    waiting: AtomicUsize,
    /// The health that was noted last, and the reason if it is not `Up`.
    health: Mutex<(Health, Option<String>)>,
}

impl Backend {
    pub(super) fn new(
        instance: Arc<Instance>,
        http: reqwest::Client,
        authorization: Option<HeaderValue>,
    ) -> Self {
        Self { instance, http, authorization, waiting: AtomicUsize::default(), health: Mutex::default() }
    }

    pub(super) fn is_for(&self, instance: &Arc<Instance>) -> bool {
        Arc::ptr_eq(&self.instance, instance)
    }

    pub(super) fn waiting_requests(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    pub(crate) fn url(&self) -> &str {
        self.instance.url()
    }

    /// Sends a request, and returns the response without the headers that are not for clients.
    pub(crate) async fn send(
        &self,
        request: &Outgoing,
        timeout: Duration,
    ) -> Result<axum::http::Response<Bytes>, NoResponse> {
        // Lowers the count also if the request is cancelled.
        struct Waiting<'a>(&'a AtomicUsize);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Relaxed);
            }
        }
        self.waiting.fetch_add(1, Relaxed);
        let _waiting = Waiting(&self.waiting);
        let mut request = request.clone();
        request.headers.extend(self.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        let mut response = self.instance.send(&self.http, &request, timeout).await.inspect_err(|error| {
            if let NoResponse::NotSent(why) = error {
                self.note(Health::Down, Some(why.clone()));
            }
        })?;
        *response.headers_mut() = headers_for_client(response.headers());
        Ok(response)
    }

    /// Returns the health that was noted last, unless the search by DNS knows of a problem. For example, an instance that was
    /// just found is still `Starting`, and the prober has not asked it yet.
    pub(crate) fn health(&self) -> Health {
        let noted = self.health.lock().0;
        match (self.instance.status(), noted) {
            (Status::Unreachable, _) => Health::Down,
            (Status::Starting | Status::Stopping, Health::Up) => Health::Unready,
            _ => noted,
        }
    }

    /// Remembers the health of the instance, and logs a change.
    pub(crate) fn note(&self, health: Health, detail: Option<String>) {
        let mut known = self.health.lock();
        if known.0 != health {
            tracing::info!(url = %self.url(), from = ?known.0, to = ?health, detail, "the health of an instance changed");
        }
        *known = (health, detail);
    }

    /// The instance as the topology shows it.
    pub(crate) fn view(&self) -> InstanceView {
        let detail = self.health.lock().1.clone();
        let instance = self.instance.name().map(str::to_owned);
        InstanceView { url: self.url().to_owned(), instance, health: self.health(), detail }
    }
}
