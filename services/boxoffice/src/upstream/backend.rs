//! [`Backend`]: an instance, and the front door's count of in-flight requests to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{HeaderValue, header};
use service_kit::instances::{Instance, Status};
use service_kit::{NoResponse, Outgoing};

use super::filter::headers_for_client;
use crate::domain::topology::{Health, InstanceView};

/// One instance of a service, or one member of the lock cluster.
pub(crate) struct Backend {
    instance: Arc<Instance>,
    http: reqwest::Client,
    authorization: Option<HeaderValue>,
    in_flight: AtomicUsize,
}

impl Backend {
    pub(super) fn new(
        instance: Arc<Instance>,
        http: reqwest::Client,
        authorization: Option<HeaderValue>,
    ) -> Self {
        Self { instance, http, authorization, in_flight: AtomicUsize::default() }
    }

    pub(super) fn is_for(&self, instance: &Arc<Instance>) -> bool {
        Arc::ptr_eq(&self.instance, instance)
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.load(Relaxed)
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
        // A drop guard decrements the count even if the request is cancelled.
        struct InFlight<'a>(&'a AtomicUsize);
        impl Drop for InFlight<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Relaxed);
            }
        }
        self.in_flight.fetch_add(1, Relaxed);
        let _in_flight = InFlight(&self.in_flight);
        let mut request = request.clone();
        request.headers.extend(self.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        let mut response = self.instance.send(&self.http, &request, timeout).await?;
        *response.headers_mut() = headers_for_client(response.headers());
        Ok(response)
    }

    pub(crate) fn status(&self) -> Status {
        self.instance.status()
    }

    /// The instance as the topology shows it.
    pub(crate) fn view(&self) -> InstanceView {
        let health = match self.status() {
            Status::Serving => Health::Up,
            Status::Stopping | Status::Unready | Status::Starting | Status::Silent => Health::Unready,
            Status::Unreachable => Health::Down,
        };
        let instance = self.instance.name().map(str::to_owned);
        let detail = self.instance.reason();
        let is_other_service = self.instance.why_wrong().is_some();
        InstanceView { url: self.url().to_owned(), instance, health, detail, is_other_service }
    }

    /// Like [`Self::view`], but also says why an instance of `service` cannot sell although it is up.
    pub(crate) fn view_as(&self, service: &str) -> InstanceView {
        let view = self.view();
        InstanceView { detail: view.detail.or_else(|| self.instance.hindrance(service)), ..view }
    }
}
