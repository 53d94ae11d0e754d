//! [`Outgoing`]: a request to another service, over the network or inside this process.
//!
//! If the other service runs in this process, the request goes to its router without a socket. That saves a
//! fifth of a purchase's CPU time. Headers, faults, timeouts and the concurrency limit work as they do over
//! the network. A caller that gives up cancels the request, and a service that stops drains its requests.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use axum::{Router, body::Body};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, header};
use kit_host::reserved_port;
use parking_lot::RwLock;
use tokio::runtime::Handle;
use tokio_util::{
    sync::CancellationToken,
    task::{AbortOnDropHandle, TaskTracker},
};
use tower::ServiceExt as _;

use crate::connecting::client::causes;
use crate::connecting::response_body;
use crate::connecting::response_body::BodyError;

/// The services of this process, by base URL.
static LOCAL_SERVICES: RwLock<BTreeMap<String, LocalService>> = RwLock::new(BTreeMap::new());

/// A request that can be sent more than once.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the parts of a request")]
pub struct Outgoing {
    pub method: Method,
    /// Path and query.
    pub target: String,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// The limit for the response's body, in bytes. A longer one is [`NoResponse::Lost`].
    pub response_len_max: usize,
}

/// Why there is no response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NoResponse {
    /// The request did not reach the service, for example because the connection was refused.
    #[error("{0}")]
    NotSent(String),
    /// The request was sent, but the connection was lost or the response was too large.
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

    /// A request without headers or a body.
    pub fn new(method: Method, target: impl Into<String>) -> Self {
        Self {
            method,
            target: target.into(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            response_len_max: response_body::LEN_MAX,
        }
    }

    /// Sends the request to the service at `base_url`, and reads the whole response.
    pub async fn send(
        &self,
        http: &reqwest::Client,
        base_url: &str,
        timeout: Duration,
    ) -> Result<Response<Bytes>, NoResponse> {
        let local_service = LOCAL_SERVICES.read().get(base_url).cloned();
        let response = async {
            match local_service {
                Some(service) => self.send_in_process(service, base_url).await,
                // The port belongs to an in-process service that is not running. Another program may have
                // taken it since, and must not get the request.
                None if reserved_port::is_reserved(base_url) => {
                    Err(NoResponse::NotSent(format!("the service at {base_url} is not running")))
                }
                None => self.send_over_network(http, base_url).await,
            }
        };
        tokio::time::timeout(timeout, response).await.unwrap_or(Err(NoResponse::Timeout))
    }

    /// Calls the service's router in a task on the service's runtime.
    async fn send_in_process(
        &self,
        service: LocalService,
        base_url: &str,
    ) -> Result<Response<Bytes>, NoResponse> {
        let request = self.to_local_request(base_url)?;
        let LocalService { router, runtime, requests, abort } = service;
        let len_max = self.response_len_max;
        let handling = abort.run_until_cancelled_owned(async move {
            let Ok(response) = router.oneshot(request).await;
            let (head, body) = response.into_parts();
            response_body::collect(body, len_max).await.map(|body| Response::from_parts(head, body))
        });

        // A caller that gives up drops the handle, which cancels the request.
        let task = AbortOnDropHandle::new(requests.spawn_on(handling, &runtime));
        match task.await {
            Ok(Some(Ok(response))) => Ok(response),
            Ok(Some(Err(BodyError::TooLarge(error)))) => Err(NoResponse::Lost(error.to_string())),
            // In this order: the task panicked, the service stopped, or a fault dropped the response body.
            Err(_) | Ok(None | Some(Err(BodyError::Transport(_)))) => {
                Err(NoResponse::Lost("the service dropped the request".to_owned()))
            }
        }
    }

    /// Builds the request for a router, with the `Host` header that an HTTP client would add.
    fn to_local_request(&self, base_url: &str) -> Result<Request<Body>, NoResponse> {
        let mut request = Request::new(Body::from(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.target.parse().map_err(|error| NoResponse::NotSent(causes(&error)))?;
        *request.headers_mut() = self.headers.clone();
        if let Ok(host) = HeaderValue::from_str(base_url.trim_start_matches("http://")) {
            request.headers_mut().append(header::HOST, host);
        }
        Ok(request)
    }

    /// Sends the request through a socket, even if the service runs in this process.
    pub(crate) async fn send_over_network(
        &self,
        http: &reqwest::Client,
        base_url: &str,
    ) -> Result<Response<Bytes>, NoResponse> {
        let request = http.request(self.method.clone(), format!("{base_url}{}", self.target));
        let request = request.headers(self.headers.clone()).body(self.body.clone());
        let response = request.send().await.map_err(|error| {
            if error.is_connect() {
                NoResponse::NotSent(causes(&error))
            } else {
                NoResponse::Lost(causes(&error))
            }
        })?;

        let status = response.status();
        let headers = response.headers().clone();
        let body = response_body::read(response, self.response_len_max).await;
        let body = body.map_err(|error| NoResponse::Lost(causes(&error)))?;

        let mut buffered = Response::new(body);
        *buffered.status_mut() = status;
        *buffered.headers_mut() = headers;
        Ok(buffered)
    }
}

/// A handle for calling an in-process service.
#[derive(Debug, Clone)]
struct LocalService {
    router: Router,
    runtime: Handle,
    /// The in-process requests in flight.
    requests: TaskTracker,
    /// Cancels those requests.
    abort: CancellationToken,
}

/// Registers a service for in-process requests. Dropping it cancels those in flight.
#[derive(Debug)]
pub(crate) struct LocalRegistration {
    service: LocalService,
}

impl LocalRegistration {
    pub(crate) fn open(addr: SocketAddr, router: Router) -> Self {
        let requests = TaskTracker::new();
        let abort = CancellationToken::new();
        let service = LocalService { router, runtime: Handle::current(), requests, abort };
        LOCAL_SERVICES.write().insert(format!("http://{addr}"), service.clone());
        Self { service }
    }

    /// Accepts no new requests, and waits for those in progress.
    pub(crate) async fn drain(&self) {
        self.close();
        self.service.requests.wait().await;
    }

    fn close(&self) {
        let requests = &self.service.requests;
        // The entry is identified by its tracker, because another service may have the address by now.
        LOCAL_SERVICES.write().retain(|_, service| !TaskTracker::ptr_eq(&service.requests, requests));
        requests.close();
    }
}

impl Drop for LocalRegistration {
    fn drop(&mut self) {
        self.close();
        self.service.abort.cancel();
    }
}
