//! [`Outgoing`]: a request to another service, over the network or inside this process.
//!
//! If the other service runs in this process, the request goes to its router without a socket. That saves a
//! fifth of a purchase's CPU time. Everything else is the same as over the network: headers, faults, timeouts
//! and the concurrency limit. A caller that gives up cancels the request, and a service that stops drains its
//! requests.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use axum::{Router, body::Body};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, header};
use http_body_util::BodyExt as _;
use parking_lot::{RwLock, RwLockWriteGuard};
use tokio::{runtime::Handle, time::timeout};
use tokio_util::{
    sync::CancellationToken,
    task::{AbortOnDropHandle, TaskTracker},
};
use tower::ServiceExt as _;

use crate::calling::http_client::causes;

/// The services of this process, by base URL.
static SERVICES: RwLock<BTreeMap<String, Service>> = RwLock::new(BTreeMap::new());

/// A request that can be sent more than once.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the parts of a request")]
pub struct Outgoing {
    pub method: Method,
    /// Path and query.
    pub target: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// Why there is no response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NoResponse {
    /// The connection was refused: nothing was sent.
    #[error("{0}")]
    NotSent(String),
    /// The connection was lost after the request was sent.
    #[error("{0}")]
    Lost(String),
    /// No response arrived within the timeout.
    #[error("no response in time")]
    Timeout,
}

impl Outgoing {
    /// A `GET` request without headers.
    pub fn get(target: impl Into<String>) -> Self {
        Self::new(Method::GET, target)
    }

    /// A request without headers and body.
    pub fn new(method: Method, target: impl Into<String>) -> Self {
        Self { method, target: target.into(), headers: HeaderMap::new(), body: Bytes::new() }
    }

    /// Sends the request to the service at `base_url`, and reads the whole response.
    pub async fn send(
        &self,
        http: &reqwest::Client,
        base_url: &str,
        limit: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        let local = SERVICES.read().get(base_url).cloned();
        let response = async {
            match local {
                Some(service) => self.send_in_process(service, base_url).await,
                // Another program may have the port of a service that has stopped.
                None if crate::starting::reserved_port::covers(base_url) => {
                    Err(NoResponse::NotSent(format!("the service at {base_url} is not running")))
                }
                None => self.send_over_network(http, base_url).await,
            }
        };
        timeout(limit, response).await.unwrap_or(Err(NoResponse::Timeout))
    }

    async fn send_in_process(&self, service: Service, base_url: &str) -> Result<Response<Bytes>, NoResponse> {
        let mut request = Request::new(Body::from(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.target.parse().map_err(|error| NoResponse::NotSent(causes(&error)))?;
        *request.headers_mut() = self.headers.clone();
        let host = HeaderValue::from_str(base_url.trim_start_matches("http://"));
        request.headers_mut().extend(host.ok().map(|host| (header::HOST, host)));
        let Service { router, runtime, requests, end } = service;
        let response = end.run_until_cancelled_owned(async move {
            let (head, body) =
                router.oneshot(request).await.unwrap_or_else(|never| match never {}).into_parts();
            Some(Response::from_parts(head, body.collect().await.ok()?.to_bytes()))
        });
        let response = AbortOnDropHandle::new(requests.spawn_on(response, &runtime)).await;
        // There is no response if the handler panicked, the service stopped, or a fault dropped it.
        let response = response.ok().flatten().flatten();
        response.ok_or_else(|| NoResponse::Lost("the service dropped the request".to_owned()))
    }

    pub(crate) async fn send_over_network(
        &self,
        http: &reqwest::Client,
        base_url: &str,
    ) -> Result<Response<Bytes>, NoResponse> {
        let request = http.request(self.method.clone(), format!("{base_url}{}", self.target));
        let request = request.headers(self.headers.clone()).body(self.body.clone());
        let response = request.send().await.map_err(|error| match error.is_connect() {
            true => NoResponse::NotSent(causes(&error)),
            false => NoResponse::Lost(causes(&error)),
        })?;
        let status = response.status();
        let headers = response.headers().clone();
        let mut read =
            Response::new(response.bytes().await.map_err(|error| NoResponse::Lost(causes(&error)))?);
        *read.status_mut() = status;
        *read.headers_mut() = headers;
        Ok(read)
    }
}

fn services() -> RwLockWriteGuard<'static, BTreeMap<String, Service>> {
    SERVICES.write()
}

/// A handle for calling an in-process service.
#[derive(Debug, Clone)]
struct Service {
    router: Router,
    runtime: Handle,
    requests: TaskTracker,
    end: CancellationToken,
}

/// Registers a service for in-process requests. Dropping it cancels those in flight.
#[derive(Debug)]
pub(crate) struct LocalRegistration(Service);

impl LocalRegistration {
    pub(crate) fn open(addr: SocketAddr, router: Router) -> Self {
        let requests = TaskTracker::new();
        let end = CancellationToken::new();
        let service = Service { router, runtime: Handle::current(), requests, end };
        services().insert(format!("http://{addr}"), service.clone());
        Self(service)
    }

    /// Accepts no new requests, and waits for those in progress.
    pub(crate) async fn drain(&self) {
        self.close();
        self.0.requests.wait().await;
    }

    fn close(&self) {
        // Another service may have the address by now.
        services().retain(|_, service| !TaskTracker::ptr_eq(&service.requests, &self.0.requests));
        self.0.requests.close();
    }
}

impl Drop for LocalRegistration {
    fn drop(&mut self) {
        self.close();
        self.0.end.cancel();
    }
}
