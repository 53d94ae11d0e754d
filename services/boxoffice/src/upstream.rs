//! Load balancing and failover: [`Upstream`] chooses the service instance for each client request.
//!
//! The service's [`Peer`] tracks its instances and their health. For each instance, the box office keeps a
//! [`Backend`], which counts its in-flight requests. A request goes to the healthy instance with the fewest.
//!
//! Three rules decide whether a request fails over to the next instance:
//!
//! * If the connection was refused, nothing was sent. The next instance gets the request, and the client sees
//!   no error.
//! * An instance that is shutting down rejects its queued requests with a marked response. They were not
//!   executed, so they fail over too. No other 503 fails over.
//! * A request without a response may have been executed, so it fails over only if it is idempotent.
//!   Otherwise the client learns that the outcome is unknown.

mod backend;
mod filter;

use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use buyers::topology::ServiceView;
use kit_text::file::MIB;
use parking_lot::Mutex;
use reqwest::Url;
use service_core::problem::Problem;
use service_kit::instances::{chosen_index, is_dns_url};
use service_kit::outgoing::{NoResponse, Outgoing};
use service_kit::peer::Peer;
use ticketing_types::checkout::STOPPING_FIELD;

pub(crate) use self::backend::Backend;
pub(crate) use self::filter::to_outgoing;

/// The `Retry-After` time. Detecting that an instance is back, or electing a leader, takes about a second.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The default timeout for the box office's own calls.
const OWN_CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit for a response that grows with the sales, such as an event's records for the audit. An audit has
/// up to 500,000 purchases. A record usually has about 550 bytes, but up to 1,700 with ten tickets.
pub(crate) const RECORDS_LEN_MAX: usize = 1024 * MIB;

/// A service with its instances, or the lock cluster with its members.
pub(crate) struct Upstream {
    pub(crate) name: &'static str,
    /// Tracks the instances, and sends the box office's own calls.
    pub(crate) peer: Peer,
    /// Access this through [`Self::backends`], which refreshes it.
    backends: Mutex<Vec<Arc<Backend>>>,
    http: reqwest::Client,
    authorization: Option<HeaderValue>,
    /// How long a client's request waits for an instance's response.
    timeout: Duration,
}

impl Upstream {
    /// Creates a service with instances at these URLs. Its backends add `authorization` to their requests.
    pub(crate) fn new(
        http: &reqwest::Client,
        name: &'static str,
        urls: &[String],
        authorization: Option<HeaderValue>,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        // The peer checks which service responds at each URL. A member calls itself `lock-node`.
        let service = if name == "lock-cluster" { "lock-node" } else { name };
        let peer = Peer::checked_by_caller(http, name, urls, OWN_CALL_TIMEOUT)?.only_to(service);
        for url in peer.base_urls().iter().filter(|url| !is_dns_url(url)) {
            ensure!(Url::parse(url)?.path() == "/", "{url} has a path; a base URL is http://host:port");
        }
        Ok(Self { name, peer, backends: Mutex::default(), http: http.clone(), authorization, timeout })
    }

    /// Returns a backend for each current instance. With DNS discovery, instances come and go, so this adds
    /// and drops backends as needed.
    pub(crate) fn backends(&self) -> Vec<Arc<Backend>> {
        let mut backends = self.backends.lock();
        let previous = std::mem::take(&mut *backends);
        for instance in self.peer.instances().list() {
            let backend = match previous.iter().find(|backend| backend.is_for(&instance)) {
                Some(backend) => backend.clone(),
                None => Arc::new(Backend::new(instance, self.http.clone(), self.authorization.clone())),
            };
            backends.push(backend);
        }
        backends.clone()
    }

    /// Runs a readiness check on all instances.
    pub(crate) async fn check(&self) {
        self.peer.instances().check(&self.http).await;
    }

    /// Returns the service's entry in the topology.
    pub(crate) fn view(&self) -> ServiceView {
        ServiceView {
            name: self.name.to_owned(),
            instances: self
                .backends()
                .iter()
                .map(|backend| backend.view_with_sales_check(self.name))
                .collect(),
            detail: self.peer.instances().why_none(),
        }
    }

    /// Sends a client's request to the service, and returns its response.
    pub(crate) async fn forward(&self, request: Request) -> Result<Response, Problem> {
        let request = to_outgoing(request).await?;
        // After a lost response, only a read-only request may be retried.
        let repeatable = request.method.is_safe();
        self.send(&request, repeatable).await
    }

    /// Sends a request that is safe to repeat, so it fails over even after a lost response.
    pub(crate) async fn send_idempotent(&self, request: &Outgoing) -> Result<Response, Problem> {
        self.send(request, true).await
    }

    /// Sends a request that fails over only if it is known not to have been executed.
    pub(crate) async fn send_at_most_once(&self, request: &Outgoing) -> Result<Response, Problem> {
        self.send(request, false).await
    }

    /// Sends a request to the best instance, then to the others as long as that is safe: always if nothing
    /// was executed, and after a lost response only if the request is `repeatable` (idempotent).
    pub(crate) async fn send(&self, request: &Outgoing, repeatable: bool) -> Result<Response, Problem> {
        self.send_within(request, repeatable, self.timeout).await
    }

    /// Like [`Self::send`], with another timeout.
    pub(crate) async fn send_within(
        &self,
        request: &Outgoing,
        repeatable: bool,
        timeout: Duration,
    ) -> Result<Response, Problem> {
        // Right after startup, DNS discovery may not have found an instance yet.
        self.peer.instances().wait_for_search().await;
        self.peer.instances().identify_once(&self.http).await;

        let mut failures = Failures {
            not_sent: self.peer.instances().why_none().unwrap_or_default(),
            no_response: None,
            shutdown_rejection: None,
        };
        let mut tried = Vec::new();
        // A request can be queued for a long time, so each attempt chooses among the current instances.
        while let Some(backend) = self.pick_untried(&tried, chosen_index(&request.headers)) {
            tried.push(backend.clone());
            let may_have_written = failures.no_response.is_some() && !request.method.is_safe();
            match backend.send(request, timeout).await {
                Ok(response) if is_shutdown_rejection(&response) => {
                    failures.shutdown_rejection = Some(response);
                }
                // This 503 applies only to the retry. The first attempt may still be executed.
                Ok(response) if may_have_written && response.status() == StatusCode::SERVICE_UNAVAILABLE => {
                    break;
                }
                Ok(response) => return Ok(response.map(Body::from)),
                Err(NoResponse::NotSent(reason)) => failures.not_sent = reason,
                Err(NoResponse::Lost(reason)) => {
                    tracing::warn!(
                        url = %backend.url(),
                        error = %reason,
                        repeatable,
                        "lost the response of an instance"
                    );
                    failures.no_response = Some(reason);
                    if !repeatable {
                        break;
                    }
                }
                // The client has waited long enough, so no other instance is tried.
                Err(NoResponse::Timeout) => {
                    failures.no_response = Some(format!("no response within {} s", timeout.as_secs()));
                    break;
                }
            }
        }
        failures.into_result(self.name)
    }

    /// Chooses by health, then by the fewest in-flight requests, then at random. An experiment can choose
    /// among the healthiest by their index.
    ///
    /// An instance that is down is still tried last, because it may have recovered.
    fn pick_untried(&self, tried: &[Arc<Backend>], index: Option<usize>) -> Option<Arc<Backend>> {
        let chosen = index.and_then(|index| self.peer.instances().round_robin(index).into_iter().next());
        let is_other = |backend: &Backend| !chosen.as_ref().is_some_and(|chosen| backend.is_for(chosen));
        self.backends()
            .into_iter()
            .filter(|backend| !tried.iter().any(|other| Arc::ptr_eq(backend, other)))
            .min_by_key(|it| (it.status(), is_other(it), it.in_flight(), rand::random::<u8>()))
    }
}

/// The latest failure of each kind among the attempts to send one request.
struct Failures {
    /// Why the request could not be sent.
    not_sent: String,
    /// Why a request that was sent got no response.
    no_response: Option<String>,
    shutdown_rejection: Option<Response<Bytes>>,
}

impl Failures {
    /// Decides what the client gets after the last attempt to reach the service `name`.
    fn into_result(self, name: &str) -> Result<Response, Problem> {
        // After a lost response, rejections by other instances do not make the outcome known.
        if let Some(reason) = self.no_response {
            return Err(Problem::outcome_unknown().detail(format!(
                "{name} received the request and did not respond ({reason}). It may have been executed: send \
                 it again with the same ids"
            )));
        }
        if let Some(response) = self.shutdown_rejection {
            return Ok(response.map(Body::from));
        }
        let detail = format!("no instance of {name} can be reached, so nothing was done ({})", self.not_sent);
        Err(Problem::busy(format!("{name}-unavailable"), RETRY_AFTER).detail(detail))
    }
}

/// Whether an instance rejected the request, without executing it, because it is shutting down.
fn is_shutdown_rejection(response: &Response<Bytes>) -> bool {
    let status = response.status();
    status == StatusCode::SERVICE_UNAVAILABLE
        && Problem::decode(status, response.headers(), response.body()).member(STOPPING_FIELD) == Some(true)
}
