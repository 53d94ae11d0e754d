//! Sends requests to the nodes: the calls of a session over pipes (see [`lock_api`]), everything else as JSON over HTTP.
//!
//! [`Route`] decides which node is asked and when. A waiting acquire cannot be interrupted to check whether its node is
//! alive, because it would lose its place in the queue. Instead it moves on when another call, usually the
//! keep-alive, finds a new leader.

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lock_api::{Answer, BATCHING_DELAY, Call, Leader, PATH, PROTOCOL, Problem, Reason};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode, header};
use serde::Deserialize;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::config::ClientConfig;
use crate::error::LockError;
use crate::pipe::Pipe;
use crate::rules::{NodeUrl, Nodes, Route};

/// Short, so that a missing machine does not use up the wait of a caller.
const CONNECT_MAX: Duration = Duration::from_millis(800);
/// The same with the upgrade to a pipe.
const OPEN_PIPE_MAX: Duration = Duration::from_millis(1_200);

/// The reply of one node: its answer, or why there is none.
pub(crate) type Reply<T> = Result<Result<T, Problem>, String>;

/// The connection to one node. Locked while it is opened, so that many first calls at the same time open only one.
type Slot = Arc<tokio::sync::Mutex<Option<Arc<Pipe>>>>;

/// The nodes and the connections to them.
#[derive(Debug)]
pub(crate) struct Transport {
    http: Client,
    token: Option<String>,
    has_batching_delay: bool,
    nodes: watch::Sender<Nodes>,
    pipes: Mutex<BTreeMap<NodeUrl, Slot>>,
    silence: Arc<Notify>,
}

impl Transport {
    pub(crate) fn new(config: &ClientConfig) -> Result<Self, LockError> {
        let urls: Vec<NodeUrl> = config.urls.iter().map(|url| node_url(url)).collect::<Result<_, _>>()?;
        if urls.is_empty() {
            return Err(LockError::invalid("no-nodes", "a lock client needs the URL of at least one node"));
        }
        let builder = || Client::builder().tcp_nodelay(true).no_proxy().connect_timeout(CONNECT_MAX);
        // reqwest builds no client on a machine without CA certificates, although plain HTTP needs none.
        let http = builder().build().or_else(|_| builder().tls_certs_only([]).build());
        Ok(Self {
            http: http.map_err(|error| LockError::invalid("http-client", error.to_string()))?,
            token: config.token.clone(),
            has_batching_delay: false,
            nodes: watch::Sender::new(Nodes::new(urls)),
            pipes: Mutex::default(),
            silence: Arc::default(),
        })
    }

    /// Allows each node to delay the calls of this client.
    pub(crate) fn with_batching_delay(self) -> Self {
        Self { has_batching_delay: true, ..self }
    }

    pub(crate) fn nodes(&self) -> Vec<NodeUrl> {
        self.nodes.borrow().urls().to_vec()
    }

    /// Makes a call until there is an answer or the deadline has passed. `next_try` returns the call and the time for one
    /// try. The `bool` says whether an earlier try may have been carried out.
    pub(crate) async fn call(
        &self,
        deadline: Instant,
        mut next_try: impl FnMut() -> (Call, Duration),
    ) -> Result<(Answer, bool), LockError> {
        let send = |node| {
            let (call, time) = next_try();
            (self.send(node, call), time)
        };
        self.ask_nodes(deadline, send).await
    }

    /// Asks one node after the other until there is an answer or the deadline has passed.
    pub(crate) async fn ask_nodes<T, F: Future<Output = Reply<T>>>(
        &self,
        deadline: Instant,
        mut send: impl FnMut(NodeUrl) -> (F, Duration),
    ) -> Result<(Result<T, Problem>, bool), LockError> {
        let mut route = Route::default();
        let mut failure = "there was no time to ask".to_owned();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(LockError::Unavailable { detail: failure });
            }
            let node = route.node(&self.nodes.borrow(), &mut rand::rng());
            let mut nodes = self.nodes.subscribe();
            let (reply, time) = send(node.clone());
            let reply = tokio::select! {
                reply = timeout(time.min(left), reply) => reply,
                () = other_leader(&mut nodes, &node) => {
                    route.follow_leader();
                    continue;
                }
            };
            let reply = match reply {
                Ok(Ok(answer)) => {
                    if let Err(problem) = &answer {
                        failure = format!("{node}: {problem}");
                    }
                    Some(answer)
                }
                Ok(Err(error)) => {
                    failure = format!("{node}: {error}");
                    None
                }
                Err(_) => {
                    failure = format!("{node} did not answer in time");
                    None
                }
            };
            let step = route.replied(&self.nodes.borrow(), node.clone(), reply, &mut rand::rng());
            match step {
                ControlFlow::Break(answer) => {
                    self.nodes.send_if_modified(|nodes| nodes.learn(&node, &answer));
                    return Ok((answer, route.in_doubt()));
                }
                ControlFlow::Continue(pause) if pause.is_zero() => {}
                // Ends early when another call finds the leader.
                ControlFlow::Continue(pause) => {
                    let _ = timeout(pause, other_leader(&mut nodes, &node)).await;
                }
            }
        }
    }

    /// A request to one node.
    pub(crate) fn request(&self, method: Method, url: &str) -> RequestBuilder {
        let request = self.http.request(method, url);
        match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }

    /// Completes when a node that has calls to answer does not react.
    pub(crate) async fn silence(&self) {
        self.silence.notified().await;
    }

    async fn send(&self, node: NodeUrl, call: Call) -> Reply<lock_api::Done> {
        let slot = {
            let mut pipes = self.pipes.lock().unwrap_or_else(PoisonError::into_inner);
            pipes.entry(node.clone()).or_default().clone()
        };
        let mut slot = slot.lock().await;
        let pipe = match slot.as_ref().filter(|pipe| pipe.is_open()) {
            Some(pipe) => pipe.clone(),
            None => match timeout(OPEN_PIPE_MAX, self.open_pipe(&node)).await {
                Ok(Ok(Ok(pipe))) => slot.insert(Arc::new(pipe)).clone(),
                Ok(Ok(Err(problem))) => return Ok(Err(problem)),
                Ok(Err(error)) => return Err(error),
                Err(_) => return Err("no connection in time".to_owned()),
            },
        };
        drop(slot);
        pipe.call(call).await.map_or_else(|| Err("the connection has ended".to_owned()), Ok)
    }

    async fn open_pipe(&self, node: &str) -> Reply<Pipe> {
        let request = self.request(Method::GET, &format!("{node}{PATH}"));
        let mut request = request.header(header::CONNECTION, "upgrade").header(header::UPGRADE, PROTOCOL);
        if self.has_batching_delay {
            request = request.header("prefer", BATCHING_DELAY);
        }
        let response = request.send().await.map_err(root_cause)?;
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => {
                let connection = response.upgrade().await.map_err(root_cause)?;
                Ok(Ok(Pipe::new(connection, self.silence.clone())))
            }
            // All nodes have the same token.
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(Err(read_problem(response).await?)),
            _ => Err(format!("no {PROTOCOL}: {}", read_problem(response).await?)),
        }
    }
}

/// Reads the URL of a node. `HOST:PORT` needs no scheme.
fn node_url(text: &str) -> Result<NodeUrl, LockError> {
    let text = text.trim().trim_end_matches('/');
    let lacks_scheme = text.contains(':') && !text.contains("://");
    let url = if lacks_scheme { format!("http://{text}") } else { text.to_owned() };
    match reqwest::Url::parse(&url) {
        Ok(parsed) if matches!(parsed.scheme(), "http" | "https") => Ok(url.into()),
        _ => Err(LockError::invalid("bad-url", "the URL of a lock node is written http://HOST:PORT")),
    }
}

/// Waits for the news that a node other than `node` leads.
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
        detail = format!("an answer with status {status}");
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
