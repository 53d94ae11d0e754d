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

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lock_api::{Answer, BATCHING_DELAY, Call, Done, Leader, PATH, PROTOCOL, Problem, Reason};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode, Upgraded, header};
use serde::Deserialize;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::clock;
use crate::config::ClientConfig;
use crate::error::LockError;
use crate::hedging::HedgedRequests;
use crate::lazy_pipe::{LazyPipe, Reply};
use crate::pipe::{LivenessCheck, Pipe};
use crate::rules::{NodeUrl, Nodes, Route};

/// Enough for TCP and TLS at a round trip of 2 seconds, the longest that the members support.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit on concurrent connection attempts for one pipe.
const CONNECT_ATTEMPTS_MAX: usize = 8;
/// The initial delay between those attempts behind a load balancer, which may keep choosing a hung member.
const BALANCED_CONNECT_DELAY: Duration = Duration::from_millis(50);
/// Liveness checks per TTL. A keep-alive is sent after a third of the TTL, and two checks detect a silent
/// connection. That leaves at least two fifths of the TTL to reconnect.
const CHECKS_PER_TTL: u32 = 10;
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The final response to a call.
#[derive(Debug)]
pub(crate) struct CallOutcome {
    pub(crate) answer: Answer,
    /// Whether another request for the same call may have taken effect.
    pub(crate) in_doubt: bool,
    /// When the successful request was sent, by [`clock::now`]. With hedging, that need not be the latest
    /// request. Zero after an error.
    pub(crate) sent_at: Duration,
}

/// The members and the connections to them.
#[derive(Debug)]
pub(crate) struct Transport {
    http: Client,
    token: Option<String>,
    has_batching_delay: bool,
    /// The configured members and the known leader. Waiting calls watch it for a leader change.
    nodes: watch::Sender<Nodes>,
    pipes: Mutex<BTreeMap<NodeUrl, Arc<LazyPipe>>>,
    /// Set once reaching another member required a new connection, which suggests a load balancer.
    may_be_load_balanced: AtomicBool,
    answer_time_ms: AtomicU64,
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
        Ok(Self {
            http: http_client()?,
            token: config.token.clone(),
            has_batching_delay: false,
            nodes: watch::Sender::new(Nodes::new(urls)),
            pipes: Mutex::default(),
            may_be_load_balanced: AtomicBool::new(false),
            answer_time_ms: AtomicU64::new(0),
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
    pub(crate) fn answer_time(&self) -> Duration {
        Duration::from_millis(self.answer_time_ms.load(Ordering::Relaxed))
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
        let (answer, in_doubt) = self.call_with_failover(deadline, send).await?;
        Ok(match answer {
            Ok((done, sent_at)) => CallOutcome { answer: Ok(done), in_doubt, sent_at },
            Err(problem) => CallOutcome { answer: Err(problem), in_doubt, sent_at: Duration::ZERO },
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

    /// Asks the members in turn until one gives a final response or the deadline passes. The `bool` says
    /// whether another of these requests may have taken effect.
    pub(crate) async fn call_with_failover<T, F: Future<Output = Reply<T>>>(
        &self,
        deadline: Instant,
        mut send: impl FnMut(NodeUrl) -> (F, Duration),
    ) -> Result<(Result<T, Problem>, bool), LockError> {
        let mut route = Route::default();
        let mut requests = HedgedRequests::new();
        let mut failure = None;
        while Instant::now() < deadline {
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

            // The route decides whether the reply is final, or when to try again.
            let step = route.replied(&self.nodes.borrow(), node.clone(), reply.ok(), &mut rand::rng());
            let delay = match step {
                ControlFlow::Break(answer) => {
                    self.nodes.send_if_modified(|nodes| nodes.learn(&node, &answer));
                    return Ok((answer, route.in_doubt()));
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
        match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }

    /// Completes when any pipe's liveness check finds its member unresponsive.
    pub(crate) async fn member_unresponsive(&self) {
        self.liveness.unresponsive.notified().await;
    }

    /// Sends a call to one member. Returns the result and when the call was sent.
    async fn send(&self, node: NodeUrl, call: Call) -> Reply<(Done, Duration)> {
        let lazy_pipe = self.lazy_pipe(node);
        let pipe = match lazy_pipe.pipe().await? {
            Ok(pipe) => pipe,
            Err(problem) => return Ok(Err(problem)),
        };

        let sent_at = clock::now();
        let started_at = Instant::now();
        let answer = pipe.call(call).await.ok_or("connection closed")?;
        if let Ok(Done::Opened(_) | Done::KeptAlive(_)) = answer {
            self.answer_time_ms.store(started_at.elapsed().as_millis() as u64, Ordering::Relaxed);
        }

        if answer.as_ref().is_err_and(|problem| self.needs_new_connection(problem)) {
            self.may_be_load_balanced.store(true, Ordering::Relaxed);
            self.pipes().retain(|_, other| !Arc::ptr_eq(other, &lazy_pipe));
        }
        Ok(answer.map(|done| (done, sent_at)))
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
        let open_connection = move || connect(request.clone(), initial_delay, liveness.interval);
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

fn http_client() -> Result<Client, LockError> {
    // Disable connection pooling: behind a load balancer, a reused connection would always lead to the
    // same follower.
    let builder = || {
        Client::builder()
            .tcp_nodelay(true)
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_max_idle_per_host(0)
    };
    // reqwest fails to build a client on a machine without CA certificates, although plain HTTP needs none.
    let http = builder().build().or_else(|_| builder().tls_certs_only([]).build());
    http.map_err(|error| LockError::invalid("http-client", error.to_string()))
}

/// Opens a connection for a pipe. An attempt can hang or lose its first packet, so another starts after each
/// `delay`, which grows up to `delay_max`. The first result wins.
async fn connect(request: Arc<RequestBuilder>, mut delay: Duration, delay_max: Duration) -> Reply<Upgraded> {
    let mut attempts = JoinSet::new();
    loop {
        if attempts.len() < CONNECT_ATTEMPTS_MAX {
            let request = request.try_clone().ok_or("the URL or the token is not valid")?;
            attempts.spawn(upgrade(request));
        }
        if let Ok(Some(opened)) = timeout(delay, attempts.join_next()).await {
            return opened.map_err(|join_error| join_error.to_string())?;
        }
        delay = (delay * 3 / 2).min(delay_max);
    }
}

/// Makes one attempt to upgrade an HTTP connection to the pipe protocol.
async fn upgrade(request: RequestBuilder) -> Reply<Upgraded> {
    let response = request.send().await.map_err(root_cause)?;
    match response.status() {
        StatusCode::SWITCHING_PROTOCOLS => Ok(Ok(response.upgrade().await.map_err(root_cause)?)),
        // A final error, because all members expect the same token.
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(Err(read_problem(response).await?)),
        _ => Err(format!("cannot upgrade to {PROTOCOL}: {}", read_problem(response).await?)),
    }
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

/// Parses an error response (RFC 9457). Accepts any body, because a proxy may have sent it.
pub(crate) async fn read_problem(response: Response) -> Result<Problem, String> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Body {
        r#type: String,
        detail: String,
        leader: Option<Leader>,
    }

    let status = response.status();
    let body = response.bytes().await.map_err(root_cause)?;
    let Body { r#type, mut detail, leader } = serde_json::from_slice(&body).unwrap_or_default();
    if detail.is_empty() {
        detail = format!("unexpected HTTP status {status}");
    }
    let slug = r#type.rsplit('/').next().unwrap_or_default();
    let reason = Reason::read(slug, status.as_u16());
    Ok(Problem { reason, detail, leader })
}

/// Returns an error's root cause. reqwest's own message only repeats the URL.
pub(crate) fn root_cause(error: reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests;
