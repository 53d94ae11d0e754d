//! Sends requests to the members (`nodes` in the code). The calls of a session use *pipes*, the multiplexed
//! connections of [`lock_api`]. Everything else is JSON over HTTP.
//!
//! [`Route`] decides which member is asked and when. A waiting acquire cannot be interrupted to check whether
//! its member is alive, because it would lose its place in the queue. Instead it moves on when another call,
//! usually the keep-alive, finds a new leader.
//!
//! A call's *hedging delay* only decides when the next member is also asked. It cancels neither the request
//! ([`HedgedRequests`]) nor a connection that is being opened ([`LazyPipe`]). So the same delays work at any
//! latency.
//!
//! A URL may point to a load balancer. Then the only way to another member is a new connection to the same
//! URL. A pipe that is replaced for that reason stays open until its calls have ended.

pub(crate) mod http;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lock_api::{BATCHING_DELAY, Call, CallResponse, CallResult, PATH, PROTOCOL, Problem, Reason};
use reqwest::{Client, Method, RequestBuilder, header};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::clock;
use crate::config::ClientConfig;
use crate::error::LockError;
use crate::hedging::HedgedRequests;
use crate::lazy_pipe::{LazyPipe, Reply};
use crate::pipe::{LivenessCheck, Pipe};
use crate::rules::{NodeUrl, Nodes, Route};

/// The initial delay between connection attempts behind a load balancer, which may pick a hung member.
const BALANCED_CONNECT_DELAY: Duration = Duration::from_millis(50);
/// Liveness checks per TTL. A keep-alive is sent after a third of the TTL, and two checks detect a silent
/// connection. That leaves at least two fifths of the TTL to reconnect.
const CHECKS_PER_TTL: u32 = 10;
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The response that ends a call's retries, over a pipe or over HTTP.
pub(crate) struct FinalReply<T> {
    pub(crate) response: Result<T, Problem>,
    /// Whether another request for the same call may have taken effect.
    pub(crate) in_doubt: bool,
}

/// The [`FinalReply`] to a session's call, with the time from which a lease can be counted.
#[derive(Debug)]
pub(crate) struct CallOutcome {
    pub(crate) response: CallResult,
    pub(crate) in_doubt: bool,
    /// When the successful request was sent, by [`clock::now`]. With hedging, that need not be the latest
    /// request. Zero after an error.
    pub(crate) sent_at: Duration,
}

/// The members and the connections to them.
#[derive(Debug)]
pub(crate) struct Transport {
    http: Client,
    authorization: Option<header::HeaderValue>,
    has_batching_delay: bool,
    /// The configured members and the known leader. Waiting calls watch it for a leader change.
    nodes: watch::Sender<Nodes>,
    pipes: Mutex<BTreeMap<NodeUrl, Arc<LazyPipe>>>,
    /// Set once reaching another member required a new connection, which suggests a load balancer.
    may_be_load_balanced: AtomicBool,
    response_time_ms: AtomicU64,
    last_failure: Mutex<Option<String>>,
    liveness: LivenessCheck,
}

impl Transport {
    pub(crate) fn new(config: &ClientConfig) -> Result<Self, LockError> {
        let urls: Vec<NodeUrl> =
            config.urls.iter().map(|url| parse_node_url(url)).collect::<Result<_, _>>()?;
        if urls.is_empty() {
            return Err(LockError::invalid("no-nodes", "a lock client needs the URL of at least one member"));
        }
        let authorization = config.token.as_deref().map(authorization).transpose()?;
        Ok(Self {
            http: http::client()?,
            authorization,
            has_batching_delay: false,
            nodes: watch::Sender::new(Nodes::new(urls)),
            pipes: Mutex::default(),
            may_be_load_balanced: AtomicBool::new(false),
            response_time_ms: AtomicU64::new(0),
            last_failure: Mutex::default(),
            liveness: LivenessCheck {
                interval: (config.ttl / CHECKS_PER_TTL).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX),
                unresponsive: Arc::default(),
            },
        })
    }

    /// Allows each member to delay the calls of this client.
    pub(crate) fn with_batching_delay(self) -> Self {
        Self { has_batching_delay: true, ..self }
    }

    pub(crate) fn nodes(&self) -> Vec<NodeUrl> {
        self.nodes.borrow().urls().to_vec()
    }

    /// Returns the leader's response time for the last open or keep-alive.
    pub(crate) fn response_time(&self) -> Duration {
        Duration::from_millis(self.response_time_ms.load(Ordering::Relaxed))
    }

    /// Returns advice if the leader responds too slowly for this TTL. A session's first keep-alive follows
    /// its open, and both responses must arrive within one TTL. Otherwise every new session is lost.
    pub(crate) fn slowness_advice(&self, ttl: Duration) -> Option<String> {
        let response_time = self.response_time();
        (2 * response_time >= ttl).then(|| {
            format!(
                "the leader's last response took {response_time:?}, which is too slow to renew a session \
                 with a TTL of {ttl:?}; if that continues, raise the TTL"
            )
        })
    }

    /// Returns the most recent retryable error of any call.
    pub(crate) fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Retries a call until it gets a final response or the deadline passes. `next_request` returns the call
    /// to send and its hedging delay.
    pub(crate) async fn call(
        &self,
        deadline: Instant,
        mut next_request: impl FnMut() -> (Call, Duration),
    ) -> Result<CallOutcome, LockError> {
        let send = |node| {
            let (call, hedge_after) = next_request();
            (self.send(node, call), hedge_after)
        };
        let FinalReply { response, in_doubt } = self.call_with_failover(deadline, send).await?;
        Ok(match response {
            Ok((done, sent_at)) => CallOutcome { response: Ok(done), in_doubt, sent_at },
            Err(problem) => CallOutcome { response: Err(problem), in_doubt, sent_at: Duration::ZERO },
        })
    }

    /// Sends a keep-alive, and also asks another member after `hedge_after`, because the leader may be
    /// partitioned from its followers. With only one URL, that takes a new connection.
    pub(crate) async fn keep_alive(
        &self,
        deadline: Instant,
        call: Call,
        hedge_after: Duration,
    ) -> Result<CallOutcome, LockError> {
        let send = || self.call(deadline, || (call.clone(), hedge_after));
        if !self.has_one_url() {
            return send().await;
        }

        let over_new_connections = async {
            sleep(hedge_after).await;
            loop {
                // Forget the established pipes, so that the next request uses a new connection.
                self.pipes().retain(|_, lazy_pipe| lazy_pipe.is_opening());
                if let Ok(outcome) = timeout(hedge_after, send()).await {
                    return outcome;
                }
            }
        };
        tokio::select! {
            biased;
            outcome = send() => outcome,
            outcome = over_new_connections => outcome,
        }
    }

    /// Asks the members in turn until one gives a final response or the deadline passes. Also gives up once
    /// each member has sent a response that is too large, because retries would download them again.
    pub(crate) async fn call_with_failover<T, F: Future<Output = Reply<T>>>(
        &self,
        deadline: Instant,
        mut send: impl FnMut(NodeUrl) -> (F, Duration),
    ) -> Result<FinalReply<T>, LockError> {
        let mut route = Route::default();
        let mut requests = HedgedRequests::new();
        let mut failure = None;
        let mut oversized = BTreeSet::new();
        while Instant::now() < deadline && oversized.len() < self.nodes.borrow().urls().len() {
            // Ask the next member, and wait for a reply from any member that has been asked.
            let node = route.node(&self.nodes.borrow(), &mut rand::rng());
            let mut nodes_rx = self.nodes.subscribe();
            let due_at = requests.start(&node, &mut send);
            let replied = tokio::select! {
                replied = timeout_at(due_at.min(deadline), requests.next_reply()) => replied,
                () = wait_for_other_leader(&mut nodes_rx, &node) => {
                    route.follow_leader();
                    continue;
                }
            };
            let (node, reply) = replied.unwrap_or_else(|_| (node, Err("request timed out".to_owned())));
            failure = match &reply {
                Ok(Ok(_)) => None,
                Ok(Err(problem)) => Some(format!("{node}: {problem}")),
                Err(error) => Some(format!("{node}: {error}")),
            };

            if reply.as_ref().is_err_and(|error| error == http::TOO_LARGE) && self.is_configured(&node) {
                oversized.insert(node.clone());
            }

            // The route decides whether the reply is final, or when to try again.
            let step = route.replied(&self.nodes.borrow(), node.clone(), reply.ok(), &mut rand::rng());
            let delay = match step {
                ControlFlow::Break(response) => {
                    self.nodes.send_if_modified(|nodes| nodes.learn(&node, &response));
                    return Ok(FinalReply { response, in_doubt: route.in_doubt() });
                }
                ControlFlow::Continue(delay) => delay,
            };
            self.last_failure.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&failure);
            if !delay.is_zero() {
                // Ends early when another call finds the leader.
                let _ = timeout(delay, wait_for_other_leader(&mut nodes_rx, &node)).await;
            }
        }
        Err(LockError::unavailable(failure.as_deref().unwrap_or("timed out before sending the request")))
    }

    /// Builds an HTTP request, with the bearer token if there is one.
    pub(crate) fn request(&self, method: Method, url: &str) -> RequestBuilder {
        let request = self.http.request(method, url);
        match &self.authorization {
            Some(value) => request.header(header::AUTHORIZATION, value),
            None => request,
        }
    }

    /// Completes when any pipe's liveness check finds its member unresponsive.
    pub(crate) async fn member_unresponsive(&self) {
        self.liveness.unresponsive.notified().await;
    }

    /// Sends a call to one member. Returns the result and when the call was sent.
    async fn send(&self, node: NodeUrl, call: Call) -> Reply<(CallResponse, Duration)> {
        let lazy_pipe = self.lazy_pipe(node);
        let pipe = match lazy_pipe.pipe().await? {
            Ok(pipe) => pipe,
            Err(problem) => return Ok(Err(problem)),
        };

        let sent_at = clock::now();
        let started_at = Instant::now();
        let response = pipe.call(call).await.ok_or("connection closed")?;
        if let Ok(CallResponse::Opened(_) | CallResponse::KeptAlive(_)) = response {
            self.response_time_ms.store(started_at.elapsed().as_millis() as u64, Ordering::Relaxed);
        }

        if response.as_ref().is_err_and(|problem| self.needs_new_connection(problem)) {
            self.may_be_load_balanced.store(true, Ordering::Relaxed);
            self.pipes().retain(|_, other| !Arc::ptr_eq(other, &lazy_pipe));
        }
        Ok(response.map(|done| (done, sent_at)))
    }

    /// Whether `problem` came from a non-leader, and no other configured URL is expected to reach the leader.
    fn needs_new_connection(&self, problem: &Problem) -> bool {
        let is_from_non_leader = matches!(problem.reason, Reason::NotLeader | Reason::NoLeader);
        let hints_at_unknown_url =
            problem.leader.as_ref().is_some_and(|leader| !self.is_configured(&leader.client_url));
        is_from_non_leader && (self.has_one_url() || hints_at_unknown_url)
    }

    fn has_one_url(&self) -> bool {
        self.nodes.borrow().urls().len() == 1
    }

    fn is_configured(&self, url: &str) -> bool {
        self.nodes.borrow().urls().iter().any(|configured| **configured == *url)
    }

    fn pipes(&self) -> MutexGuard<'_, BTreeMap<NodeUrl, Arc<LazyPipe>>> {
        self.pipes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the pipe that all calls to `node` share, replacing it if it has failed.
    fn lazy_pipe(&self, node: NodeUrl) -> Arc<LazyPipe> {
        let mut pipes = self.pipes();
        let existing = pipes.get(&node);
        if let Some(lazy_pipe) = existing
            && !lazy_pipe.has_failed()
        {
            return lazy_pipe.clone();
        }

        let mut lazy_pipe = LazyPipe::open(self.open_pipe(&node), existing.map(Arc::as_ref));
        if !self.is_configured(&node) {
            lazy_pipe.shorten_wait();
        }
        let lazy_pipe = Arc::new(lazy_pipe);
        pipes.insert(node, lazy_pipe.clone());
        lazy_pipe
    }

    /// Returns a future that opens a pipe to `node`. It borrows nothing, so it can run in its own task.
    fn open_pipe(&self, node: &str) -> impl Future<Output = Reply<Pipe>> + use<> {
        let request = self.request(Method::GET, &format!("{node}{PATH}"));
        let mut request = request.header(header::CONNECTION, "upgrade").header(header::UPGRADE, PROTOCOL);
        if self.has_batching_delay {
            request = request.header("prefer", BATCHING_DELAY);
        }
        let request = Arc::new(request);

        let liveness = self.liveness.clone();
        let may_be_load_balanced = self.may_be_load_balanced.load(Ordering::Relaxed);
        let initial_delay = if may_be_load_balanced { BALANCED_CONNECT_DELAY } else { liveness.interval };
        let open_connection = move || http::connect(request.clone(), initial_delay, liveness.interval);
        async move {
            let connected = open_connection().await?;
            let reconnect = move || {
                let connecting = open_connection();
                async { connecting.await.ok()?.ok() }
            };
            Ok(connected.map(|connection| Pipe::new(connection, liveness, reconnect)))
        }
    }
}

/// Returns the `Authorization` header. It is made from bytes, because a token need not be ASCII.
fn authorization(token: &str) -> Result<header::HeaderValue, LockError> {
    let detail = "the token has a line break or another control character, so it cannot be sent";
    let value = header::HeaderValue::try_from(format!("Bearer {token}").into_bytes());
    let mut value = value.map_err(|_| LockError::invalid("invalid-token", detail))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Parses a member URL. A bare `HOST:PORT` gets the scheme `http`.
fn parse_node_url(text: &str) -> Result<NodeUrl, LockError> {
    let text = text.trim().trim_end_matches('/');
    let lacks_scheme = text.contains(':') && !text.contains("://");
    let url = if lacks_scheme { format!("http://{text}") } else { text.to_owned() };
    match reqwest::Url::parse(&url) {
        Ok(parsed) if matches!(parsed.scheme(), "http" | "https") => Ok(url.into()),
        _ => Err(LockError::invalid("bad-url", "a member URL must have the form http://HOST:PORT")),
    }
}

/// Waits until another call finds a leader other than `node`.
async fn wait_for_other_leader(nodes: &mut watch::Receiver<Nodes>, node: &str) {
    while nodes.changed().await.is_ok() {
        if nodes.borrow_and_update().leader().is_some_and(|leader| **leader != *node) {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
