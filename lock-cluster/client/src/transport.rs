//! Sends requests to the members: the calls of a session over pipes (see [`lock_api`]), everything else as
//! JSON over HTTP.
//!
//! [`Route`] decides which member is asked and when. A waiting acquire cannot be interrupted to check whether
//! its member is alive, because it would lose its place in the queue. Instead it moves on when another call,
//! usually the keep-alive, finds a new leader.
//!
//! The time of a try only decides when the next member is asked. It ends neither the try ([`Tries`]) nor a
//! connection that is being opened ([`Link`]). So the same times work at any distance.
//!
//! A URL may be that of a load balancer. Then the only way to another member is a new connection to the same
//! URL. A link that is replaced for that reason stays open until its calls have ended.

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
use crate::hedging::Tries;
use crate::lazy_pipe::{Link, Reply};
use crate::pipe::{Pipe, Silence};
use crate::rules::{NodeUrl, Nodes, Route};

/// Enough for TCP and TLS at a round trip of 2 seconds, the longest that the members support.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// Connections that are being opened for one pipe at the same time.
const OPENINGS_MAX: usize = 8;
/// The first pause between them behind a load balancer, which can choose a member that hangs again and again.
const BALANCED_PAUSE: Duration = Duration::from_millis(50);
/// How often a pipe checks its member. A keep-alive leaves after a third of the time to live, and two checks
/// notice a silent connection. So two fifths of that time are left for a new one.
const CHECKS_PER_TTL: u32 = 10;
const CHECK_MIN: Duration = Duration::from_millis(50);
const CHECK_MAX: Duration = Duration::from_secs(1);

/// How a call has ended.
#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) answer: Answer,
    /// Whether another try may have been carried out.
    pub(crate) in_doubt: bool,
    /// When the successful try was sent, by [`clock::now`]. It need not be the last try. Zero after an error.
    pub(crate) sent_at: Duration,
}

/// The members and the connections to them.
#[derive(Debug)]
pub(crate) struct Transport {
    http: Client,
    token: Option<String>,
    has_batching_delay: bool,
    nodes: watch::Sender<Nodes>,
    links: Mutex<BTreeMap<NodeUrl, Arc<Link>>>,
    /// Whether this client has needed a new connection to reach another member.
    may_be_balanced: AtomicBool,
    answer_time_ms: AtomicU64,
    last_failure: Mutex<Option<String>>,
    silence: Silence,
}

impl Transport {
    pub(crate) fn new(config: &ClientConfig) -> Result<Self, LockError> {
        let urls: Vec<NodeUrl> = config.urls.iter().map(|url| node_url(url)).collect::<Result<_, _>>()?;
        if urls.is_empty() {
            return Err(LockError::invalid("no-nodes", "a lock client needs the URL of at least one member"));
        }
        // Without a pool: behind a load balancer, a reused connection would always lead to the same follower.
        let builder = || {
            Client::builder()
                .tcp_nodelay(true)
                .no_proxy()
                .connect_timeout(CONNECT_MAX)
                .pool_max_idle_per_host(0)
        };
        // reqwest builds no client on a machine without CA certificates, although plain HTTP needs none.
        let http = builder().build().or_else(|_| builder().tls_certs_only([]).build());
        Ok(Self {
            http: http.map_err(|error| LockError::invalid("http-client", error.to_string()))?,
            token: config.token.clone(),
            has_batching_delay: false,
            nodes: watch::Sender::new(Nodes::new(urls)),
            links: Mutex::default(),
            may_be_balanced: AtomicBool::new(false),
            answer_time_ms: AtomicU64::new(0),
            last_failure: Mutex::default(),
            silence: Silence {
                check_every: (config.ttl / CHECKS_PER_TTL).clamp(CHECK_MIN, CHECK_MAX),
                noticed: Arc::default(),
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

    /// Returns how long the leader took to answer the last open or keep-alive.
    pub(crate) fn answer_time(&self) -> Duration {
        Duration::from_millis(self.answer_time_ms.load(Ordering::Relaxed))
    }

    /// Returns why the last failed try of any call has failed.
    pub(crate) fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Makes a call until there is an answer or the deadline has passed. `next_try` returns the call and the
    /// time for one try.
    pub(crate) async fn call(
        &self,
        deadline: Instant,
        mut next_try: impl FnMut() -> (Call, Duration),
    ) -> Result<Answered, LockError> {
        let send = |node| {
            let (call, time) = next_try();
            (self.send(node, call), time)
        };
        let (answer, in_doubt) = self.ask_nodes(deadline, send).await?;
        let sent_at = answer.as_ref().map_or(Duration::ZERO, |(_, sent_at)| *sent_at);
        Ok(Answered { answer: answer.map(|(done, _)| done), in_doubt, sent_at })
    }

    /// Sends a keep-alive. If it has no answer after `time`, another member is asked, too: the leader may be
    /// cut off from its followers. With only one URL, that needs a new connection.
    pub(crate) async fn keep_alive(
        &self,
        deadline: Instant,
        call: Call,
        time: Duration,
    ) -> Result<Answered, LockError> {
        let send = || self.call(deadline, || (call.clone(), time));
        if !self.has_one_url() {
            return send().await;
        }
        let over_new_connections = async {
            sleep(time).await;
            loop {
                self.links().retain(|_, link| link.is_opening());
                if let Ok(answered) = timeout(time, send()).await {
                    return answered;
                }
            }
        };
        tokio::select! {
            biased;
            answered = send() => answered,
            answered = over_new_connections => answered,
        }
    }

    /// Asks one member after the other until there is an answer or the deadline has passed. The `bool` says
    /// whether another try may have been carried out.
    pub(crate) async fn ask_nodes<T, F: Future<Output = Reply<T>>>(
        &self,
        deadline: Instant,
        mut send: impl FnMut(NodeUrl) -> (F, Duration),
    ) -> Result<(Result<T, Problem>, bool), LockError> {
        let mut route = Route::default();
        let mut tries = Tries::new();
        let mut failure = None;
        while Instant::now() < deadline {
            let node = route.node(&self.nodes.borrow(), &mut rand::rng());
            let mut nodes = self.nodes.subscribe();
            let due_at = tries.ask(&node, &mut send);
            let replied = tokio::select! {
                replied = timeout_at(due_at.min(deadline), tries.reply()) => replied,
                () = other_leader(&mut nodes, &node) => {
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
            let step = route.replied(&self.nodes.borrow(), node.clone(), reply.ok(), &mut rand::rng());
            let pause = match step {
                ControlFlow::Break(answer) => {
                    self.nodes.send_if_modified(|nodes| nodes.learn(&node, &answer));
                    return Ok((answer, route.in_doubt()));
                }
                ControlFlow::Continue(pause) => pause,
            };
            self.last_failure.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&failure);
            if !pause.is_zero() {
                // Ends early when another call finds the leader.
                let _ = timeout(pause, other_leader(&mut nodes, &node)).await;
            }
        }
        Err(LockError::unavailable(failure.as_deref().unwrap_or("timed out before sending the request")))
    }

    /// A request to one member.
    pub(crate) fn request(&self, method: Method, url: &str) -> RequestBuilder {
        let request = self.http.request(method, url);
        match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }

    /// Completes when a member that has calls to answer does not react.
    pub(crate) async fn silence(&self) {
        self.silence.noticed.notified().await;
    }

    /// Makes one try. Returns its result, and when it was sent.
    async fn send(&self, node: NodeUrl, call: Call) -> Reply<(Done, Duration)> {
        let link = self.link(node);
        let pipe = match link.pipe().await? {
            Ok(pipe) => pipe,
            Err(problem) => return Ok(Err(problem)),
        };
        let sent_at = clock::now();
        let begun = Instant::now();
        let answer = pipe.call(call).await.ok_or("connection closed")?;
        if let Ok(Done::Opened(_) | Done::KeptAlive(_)) = answer {
            self.answer_time_ms.store(begun.elapsed().as_millis() as u64, Ordering::Relaxed);
        }
        if answer.as_ref().is_err_and(|problem| self.needs_new_connection(problem)) {
            self.may_be_balanced.store(true, Ordering::Relaxed);
            self.links().retain(|_, other| !Arc::ptr_eq(other, &link));
        }
        Ok(answer.map(|done| (done, sent_at)))
    }

    /// Whether the member with this answer does not lead, and no other configured URL may lead to the leader.
    fn needs_new_connection(&self, problem: &Problem) -> bool {
        let does_not_lead = matches!(problem.reason, Reason::NotLeader | Reason::NoLeader);
        let names_unknown_url =
            problem.leader.as_ref().is_some_and(|leader| !self.is_configured(&leader.client_url));
        does_not_lead && (self.has_one_url() || names_unknown_url)
    }

    fn has_one_url(&self) -> bool {
        self.nodes.borrow().urls().len() == 1
    }

    fn is_configured(&self, url: &str) -> bool {
        self.nodes.borrow().urls().iter().any(|configured| **configured == *url)
    }

    fn links(&self) -> MutexGuard<'_, BTreeMap<NodeUrl, Arc<Link>>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the link that all calls to `node` share. Replaces one that has failed.
    fn link(&self, node: NodeUrl) -> Arc<Link> {
        let mut links = self.links();
        match links.get(&node) {
            Some(link) if !link.has_failed() => link.clone(),
            failed => {
                let mut link = Link::open(self.open_pipe(&node), failed.map(Arc::as_ref));
                if !self.is_configured(&node) {
                    link.shorten_wait();
                }
                let link = Arc::new(link);
                links.insert(node, link.clone());
                link
            }
        }
    }

    fn open_pipe(&self, node: &str) -> impl Future<Output = Reply<Pipe>> + use<> {
        let request = self.request(Method::GET, &format!("{node}{PATH}"));
        let mut request = request.header(header::CONNECTION, "upgrade").header(header::UPGRADE, PROTOCOL);
        if self.has_batching_delay {
            request = request.header("prefer", BATCHING_DELAY);
        }
        let request = Arc::new(request);
        let silence = self.silence.clone();
        let may_be_balanced = self.may_be_balanced.load(Ordering::Relaxed);
        let first_pause = if may_be_balanced { BALANCED_PAUSE } else { silence.check_every };
        let connect = move || connect(request.clone(), first_pause, silence.check_every);
        async move {
            let connected = connect().await?;
            let reconnect = move || {
                let connecting = connect();
                async { connecting.await.ok()?.ok() }
            };
            Ok(connected.map(|connection| Pipe::new(connection, silence, reconnect)))
        }
    }
}

/// Opens a connection for a pipe. It can be silent, too, or have lost its first packet. So another
/// one begins after each `pause`, which grows up to `pause_max`. The first result counts.
async fn connect(request: Arc<RequestBuilder>, mut pause: Duration, pause_max: Duration) -> Reply<Upgraded> {
    let mut openings = JoinSet::new();
    loop {
        if openings.len() < OPENINGS_MAX {
            openings.spawn(upgrade(request.try_clone().ok_or("the URL or the token is not valid")?));
        }
        if let Ok(Some(opened)) = timeout(pause, openings.join_next()).await {
            return opened.map_err(|stopped| stopped.to_string())?;
        }
        pause = (pause * 3 / 2).min(pause_max);
    }
}

async fn upgrade(request: RequestBuilder) -> Reply<Upgraded> {
    let response = request.send().await.map_err(root_cause)?;
    match response.status() {
        StatusCode::SWITCHING_PROTOCOLS => Ok(Ok(response.upgrade().await.map_err(root_cause)?)),
        // All members have the same token.
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(Err(read_problem(response).await?)),
        _ => Err(format!("cannot upgrade to {PROTOCOL}: {}", read_problem(response).await?)),
    }
}

/// Reads the URL of a member. `HOST:PORT` needs no scheme.
fn node_url(text: &str) -> Result<NodeUrl, LockError> {
    let text = text.trim().trim_end_matches('/');
    let lacks_scheme = text.contains(':') && !text.contains("://");
    let url = if lacks_scheme { format!("http://{text}") } else { text.to_owned() };
    match reqwest::Url::parse(&url) {
        Ok(parsed) if matches!(parsed.scheme(), "http" | "https") => Ok(url.into()),
        _ => Err(LockError::invalid("bad-url", "a member URL must have the form http://HOST:PORT")),
    }
}

/// Waits for the news that a member other than `node` leads.
async fn other_leader(nodes: &mut watch::Receiver<Nodes>, node: &str) {
    while nodes.changed().await.is_ok() {
        if nodes.borrow_and_update().leader().is_some_and(|leader| **leader != *node) {
            return;
        }
    }
}

/// Reads an answer that is not a success (RFC 9457). A proxy may have sent it, so it may have any form.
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
    let reason = Reason::read(r#type.rsplit('/').next().unwrap_or_default(), status.as_u16());
    Ok(Problem { reason, detail, leader })
}

/// The last cause of an error: the message of `reqwest` itself only repeats the URL.
pub(crate) fn root_cause(error: reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests;
