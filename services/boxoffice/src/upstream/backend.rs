//! [`Backend`]: one target of the box office's load balancer. It adds a count of in-flight requests to an
//! [`Instance`], so that the least busy one can be chosen.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{HeaderValue, header};
use buyers::topology::{Health, InstanceView};
use service_kit::instances::{Instance, Status};
use service_kit::outgoing::{NoResponse, Outgoing};

use super::filter::headers_for_client;

/// One instance of a service, or one member of the lock cluster.
pub(crate) struct Backend {
    instance: Arc<Instance>,
    http: reqwest::Client,
    /// The `Authorization` header for every request. Only the lock cluster's members get one.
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
        let _in_flight = InFlightGuard::new(&self.in_flight);

        let mut request = request.clone();
        if let Some(authorization) = &self.authorization {
            request.headers.insert(header::AUTHORIZATION, authorization.clone());
        }

        let mut response = self.instance.send(&self.http, &request, timeout).await?;
        *response.headers_mut() = headers_for_client(response.headers());
        Ok(response)
    }

    pub(crate) fn status(&self) -> Status {
        self.instance.status()
    }

    /// Returns the instance's entry in `GET /v1/topology`.
    pub(crate) fn view(&self) -> InstanceView {
        let health = match self.status() {
            Status::Serving => Health::Up,
            Status::Stopping | Status::Unready | Status::Starting | Status::Silent => Health::Unready,
            Status::Unreachable => Health::Down,
        };
        InstanceView {
            url: self.url().to_owned(),
            instance: self.instance.name().map(str::to_owned),
            health,
            detail: self.instance.reason(),
            is_other_service: self.instance.why_wrong().is_some(),
        }
    }

    /// Like [`Self::view`], but also says why an instance of `service` cannot sell although it is up.
    pub(crate) fn view_with_sales_check(&self, service: &str) -> InstanceView {
        let view = self.view();
        InstanceView { detail: view.detail.or_else(|| self.instance.why_unable(service)), ..view }
    }
}

/// Counts a request as in flight until it is dropped, so that a cancelled request is also subtracted.
struct InFlightGuard<'a>(&'a AtomicUsize);

impl<'a> InFlightGuard<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Relaxed);
        Self(count)
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}
