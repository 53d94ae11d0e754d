//! The services behind the front door, and the choice among their instances.
//!
//! Two rules decide what happens without a response:
//!
//! * A refused connection carried nothing, so the next instance gets the request and the client sees no error.
//! * A request that was sent may have been executed. Another instance gets it only if it will recognize the copy.
//!   Otherwise the client learns that the outcome is unknown.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::ensure;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::response::Response;
use parking_lot::Mutex;
use reqwest::Url;
use service_kit::extract::read_body;
use service_kit::instances::{self, Status};
use service_kit::{NoResponse, Outgoing, Peer, Problem};
use ticketing_types::context::new_traceparent;
use ticketing_types::header::{
    BREAKPOINTS, CHARGE_STRATEGY, FAULT, IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED, LOCK_STRATEGY, PAYMENT_KEY,
    TRACEPARENT,
};

use crate::domain::topology::{Health, InstanceView, ServiceView};

/// Request headers that the services read. The others are for this connection or for the front door.
const REQUEST_HEADERS: [&str; 8] = [
    "content-type",
    IDEMPOTENCY_KEY,
    LOCK_STRATEGY,
    CHARGE_STRATEGY,
    PAYMENT_KEY,
    FAULT,
    BREAKPOINTS,
    TRACEPARENT,
];
/// Response headers that the services send to clients.
const RESPONSE_HEADERS: [&str; 5] =
    ["content-type", "location", "retry-after", "served-by", IDEMPOTENT_REPLAYED];
/// When a client should retry. The prober and an election both need about a second.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Timeout of the audit for one call.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Copies a client's request: reads its body, and keeps the headers that are for the service.
pub(crate) async fn copy(request: Request) -> Result<Outgoing, Problem> {
    let (parts, body) = request.into_parts();
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    // The front door checked this path. A URL with `..` or `\` would reach another one at the service.
    let url = Url::parse(&format!("http://instance{target}"));
    if url.is_ok_and(|url| url.path() != parts.uri.path()) {
        return Err(Problem::not_found(format!("there is nothing at {}", parts.uri.path())));
    }
    let mut headers = only(&parts.headers, &REQUEST_HEADERS);
    // The trace begins here, so that a copy for another instance has the same one.
    let trace = || HeaderValue::try_from(new_traceparent()).expect("hexadecimal digits and dashes");
    headers.entry(TRACEPARENT).or_insert_with(trace);
    Ok(Outgoing { method: parts.method, target, headers, body: read_body(body).await? })
}

fn only(headers: &HeaderMap, names: &[&'static str]) -> HeaderMap {
    let values =
        |name| headers.get_all(name).iter().map(move |value| (HeaderName::from_static(name), value.clone()));
    names.iter().copied().flat_map(values).collect()
}

/// One instance of a service, or one lock node.
pub(crate) struct Instance {
    target: Arc<instances::Instance>,
    http: reqwest::Client,
    authorization: Option<HeaderValue>,
    /// Requests that wait for a response.
    waiting: AtomicUsize,
    health: Mutex<(Health, Option<String>)>,
}

impl Instance {
    pub(crate) fn url(&self) -> &str {
        self.target.url()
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
        let mut response = self.target.send(&self.http, &request, timeout).await.inspect_err(|error| {
            if let NoResponse::NotSent(why) = error {
                self.note(Health::Down, Some(why.clone()));
            }
        })?;
        *response.headers_mut() = only(response.headers(), &RESPONSE_HEADERS);
        Ok(response)
    }

    /// Returns the worse of two findings: that of the prober, and that of the search by DNS.
    pub(crate) fn health(&self) -> Health {
        let found = match self.target.status() {
            Status::Serving => Health::Up,
            Status::Starting | Status::Stopping => Health::Unready,
            Status::Unreachable => Health::Down,
        };
        found.max(self.health.lock().0)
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
        let instance = self.target.name().map(str::to_owned);
        InstanceView { url: self.url().to_owned(), instance, health: self.health(), detail }
    }
}

/// A service with its instances, or the lock cluster with its nodes.
pub(crate) struct Upstream {
    pub(crate) name: &'static str,
    /// For the front door's own calls, which read typed answers.
    pub(crate) peer: Peer,
    /// The instances of `peer` when they were last read, with their health and their load.
    instances: Mutex<Vec<Arc<Instance>>>,
    http: reqwest::Client,
    authorization: Option<HeaderValue>,
    timeout: Duration,
}

impl Upstream {
    /// A service with instances at these URLs. All requests carry `authorization`.
    pub(crate) fn new(
        http: &reqwest::Client,
        name: &'static str,
        urls: &[String],
        authorization: Option<HeaderValue>,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        let peer = Peer::new(http, name, urls, AUDIT_TIMEOUT)?;
        for url in peer.base_urls().iter().filter(|url| !instances::is_dns_url(url)) {
            ensure!(Url::parse(url)?.path() == "/", "{url} has a path; a base URL is http://host:port");
        }
        Ok(Self { name, peer, instances: Mutex::default(), http: http.clone(), authorization, timeout })
    }

    /// Returns the instances that are known now. With a `dns+http://` URL, the next call can return other ones.
    pub(crate) fn instances(&self) -> Vec<Arc<Instance>> {
        let mut known = self.instances.lock();
        let keep_or_add = |target: Arc<instances::Instance>| {
            let kept = known.iter().find(|instance| Arc::ptr_eq(&instance.target, &target));
            kept.cloned().unwrap_or_else(|| self.new_instance(target))
        };
        let current: Vec<_> = self.peer.instances().list().into_iter().map(keep_or_add).collect();
        known.clone_from(&current);
        current
    }

    fn new_instance(&self, target: Arc<instances::Instance>) -> Arc<Instance> {
        Arc::new(Instance {
            target,
            http: self.http.clone(),
            authorization: self.authorization.clone(),
            waiting: AtomicUsize::default(),
            health: Mutex::default(),
        })
    }

    /// The service as the topology shows it.
    pub(crate) fn view(&self) -> ServiceView {
        ServiceView {
            name: self.name.to_owned(),
            instances: self.instances().iter().map(|instance| instance.view()).collect(),
            detail: self.peer.instances().why_none(),
        }
    }

    /// Sends a client's request to the service, and returns its response.
    pub(crate) async fn forward(&self, request: Request) -> Result<Response, Problem> {
        let request = copy(request).await?;
        // After a lost response, only a request that changes nothing may be sent again.
        self.send(&request, request.method.is_safe()).await
    }

    /// Sends a request to the best instance, then to the others as long as that is safe: always if nothing was sent, and
    /// after a lost response only if the request is `repeatable`.
    pub(crate) async fn send(&self, request: &Outgoing, repeatable: bool) -> Result<Response, Problem> {
        self.peer.instances().wait_for_search().await;
        let mut why_not_sent = self.peer.instances().why_none().unwrap_or_default();
        let mut why_no_response = None;
        for instance in self.best_first() {
            match instance.send(request, self.timeout).await {
                Ok(response) => return Ok(response.map(Body::from)),
                Err(NoResponse::NotSent(why)) => why_not_sent = why,
                Err(NoResponse::Lost(why)) => {
                    tracing::warn!(url = %instance.url(), error = %why, repeatable, "lost the response of an instance");
                    why_no_response = Some(why);
                    if !repeatable {
                        break;
                    }
                }
                // The client has waited long enough, so no other instance is tried.
                Err(NoResponse::Timeout) => {
                    why_no_response = Some(format!("no response within {} s", self.timeout.as_secs()));
                    break;
                }
            }
        }
        let name = self.name;
        // After one copy was sent, refused connections of other instances do not make the outcome known.
        Err(match why_no_response {
            Some(why) => Problem::busy("outcome-unknown", RETRY_AFTER).detail(format!(
                "{name} received the request and did not respond ({why}). It may have been executed: send it again \
                 with the same ids"
            )),
            None => Problem::busy(format!("{name}-unavailable"), RETRY_AFTER)
                .detail(format!("no instance of {name} can be reached, so nothing was done ({why_not_sent})")),
        })
    }

    /// Sorts the instances: the healthiest first, then those with the fewest waiting requests, then at random.
    ///
    /// An instance that is down stays in the list, because a request to it finds out that it is back.
    fn best_first(&self) -> Vec<Arc<Instance>> {
        let mut instances = self.instances();
        instances.sort_by_cached_key(|instance| {
            (instance.health(), instance.waiting.load(Relaxed), rand::random::<u8>())
        });
        instances
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(path: &str) -> Request {
        let request =
            Request::builder().uri(path).header("connection", "keep-alive, x-mine").header("x-mine", "1");
        let request = request.header("authorization", "Bearer presenter").header("lock-strategy", "raft");
        request.body(Body::from("hello")).expect("a request")
    }

    #[tokio::test]
    async fn a_copy_has_only_the_headers_that_the_services_read() {
        let copy = copy(request("/v1/events?limit=1")).await.expect("small");
        assert_eq!(
            copy.headers.keys().map(HeaderName::as_str).collect::<Vec<_>>(),
            ["lock-strategy", "traceparent"]
        );
        assert_eq!((copy.target.as_str(), &copy.body[..]), ("/v1/events?limit=1", &b"hello"[..]));
    }

    #[tokio::test]
    async fn a_path_that_would_change_on_the_way_is_refused() {
        for path in
            ["/v1/events/..", "/v1/events/%2e%2e", "/v1/purchases/..\\x/cancel", "/v1/purchases/./cancel"]
        {
            assert_eq!(copy(request(path)).await.expect_err(path).slug, "not-found", "{path}");
        }
    }

    #[tokio::test]
    async fn a_body_over_64_kib_is_refused() {
        let body = Body::from(vec![b' '; 64 * 1024 + 1]);
        let request = Request::builder().uri("/").body(body).expect("a request");
        assert_eq!(copy(request).await.expect_err("too large").slug, "body-too-large");
    }
}
