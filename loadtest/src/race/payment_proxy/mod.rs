//! `--payment-proxy`: forwards the shop's requests to its payment stub, and loses a reply when a case asks
//! for that. The stub handles the call, but the shop only sees its connection close.
//!
//! [`Ledger`] decides which replies are lost. This file has the HTTP around it. Requests may contain API
//! keys, so no header's value, query or body is printed.

mod ledger;

use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::Context as _;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, Request, Response, StatusCode, header, request};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use kit_output::errln;
use parking_lot::Mutex;
use service_kit::response_body;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::ledger::Delivery;
#[cfg(test)]
pub(super) use self::ledger::Reply;
pub(super) use self::ledger::{Call, Ledger, Pause, Target};
use crate::cli::ProxyRoute;

/// How long the shop may take to send a request, and the stub to reply. A purchase has the same timeout.
const TIMEOUT: Duration = Duration::from_secs(60);
const BODY_BYTES_MAX: usize = response_body::LEN_MAX;
/// As many as `--buyers` allows. Further connections and calls wait.
const CONNECTIONS_MAX: usize = 10_000;
/// A shop that pays in the background responds to its buyer at about the time of the call. The proxy waits
/// this long before it closes the connection, so that such a response does not look like a reaction.
const CLOSE_DELAY: Duration = Duration::from_millis(100);

/// These describe one connection, and not the message. `Connection` can name more.
const HOP_BY_HOP_HEADERS: [&str; 10] = [
    "connection",
    "expect",
    "host",
    "keep-alive",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// The running proxy. Dropping it closes its port and all its connections.
pub(super) struct PaymentProxy {
    forwarder: Arc<Forwarder>,
    _task: JoinSet<()>,
}

struct Forwarder {
    client: reqwest::Client,
    stub_url: String,
    replays_keys: bool,
    /// That of the current round. A call keeps the one in which it began.
    ledger: Mutex<Arc<Ledger>>,
    calls_in_flight: Arc<Semaphore>,
    warning: Once,
}

impl PaymentProxy {
    /// Opens the port. `client` has the TLS settings for the stub.
    pub(super) async fn start(
        route: &ProxyRoute,
        replays_keys: bool,
        client: reqwest::ClientBuilder,
    ) -> anyhow::Result<Self> {
        let address = route.address();
        let listener =
            TcpListener::bind(&address).await.with_context(|| format!("cannot listen on {address}"))?;
        let forwarder = Arc::new(Forwarder {
            // The shop gets the stub's body as it is, with its `Content-Encoding`.
            client: client.no_gzip().no_brotli().no_zstd().no_deflate().timeout(TIMEOUT).build()?,
            stub_url: route.stub_url.clone(),
            replays_keys,
            ledger: Mutex::default(),
            calls_in_flight: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            warning: Once::new(),
        });

        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&forwarder).serve(listener));
        Ok(Self { forwarder, _task: task })
    }

    /// Begins a round. The keys of earlier rounds are forgotten, because a reset shop may use them again.
    pub(super) fn new_ledger(&self) -> Arc<Ledger> {
        let ledger = Arc::default();
        *self.forwarder.ledger.lock() = Arc::clone(&ledger);
        ledger
    }
}

impl Forwarder {
    async fn serve(self: Arc<Self>, mut listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            // Unlike tokio's, this `accept` waits and retries after an error.
            let (stream, _) = axum::serve::Listener::accept(&mut listener).await;
            let forwarder = Arc::clone(&self);
            let service = service_fn(move |request| Arc::clone(&forwarder).handle(request));
            let mut http = http1::Builder::new();
            http.timer(TokioTimer::new()).header_read_timeout(TIMEOUT);
            connections.spawn(http.serve_connection(TokioIo::new(stream), service));
        }
    }

    /// Handles one request. After an error, hyper closes the connection without a response.
    async fn handle(self: Arc<Self>, request: Request<Incoming>) -> anyhow::Result<Response<Body>> {
        let (head, body) = request.into_parts();
        if !head.uri.path().starts_with('/') {
            let why = "a request had no path; set the shop's payment URL, and not its HTTP proxy";
            return Ok(self.reject(StatusCode::BAD_REQUEST, why).map(Body::from));
        }
        let Ok(Ok(body)) = timeout(TIMEOUT, to_bytes(Body::new(body), BODY_BYTES_MAX)).await else {
            let why = "a request was incomplete, too slow, or larger than 4 MiB";
            return Ok(self.reject(StatusCode::BAD_REQUEST, why).map(Body::from));
        };

        // hyper drops this future if the shop hangs up, but a gateway would finish the call.
        let permit = Arc::clone(&self.calls_in_flight).acquire_owned().await?;
        let (_connected, hung_up) = oneshot::channel();
        let call = tokio::spawn(async move { (self.call(head, body, hung_up).await, permit).0 });
        Ok(call.await?.context("the reply is lost")?.map(Body::from))
    }

    /// Lets the stub handle a request. Returns its reply, unless that is lost.
    async fn call(
        &self,
        head: request::Parts,
        body: Bytes,
        hung_up: oneshot::Receiver<()>,
    ) -> Option<Response<Bytes>> {
        let ledger = Arc::clone(&self.ledger.lock());
        let Some(index) = ledger.add_call(&head, &body) else { return Some(self.reply(head, body).await) };
        if ledger.is_target(index) {
            ledger.pause(false).await;
        }

        let first_reply = if self.replays_keys { ledger.first_reply(&head) } else { None };
        let mut is_replayed = true;
        let from_stub = async || {
            is_replayed = false;
            let reply = self.reply(head, body).await;
            // After these replies, a gateway lets the shop try again with the same key.
            let is_final =
                !reply.status().is_server_error() && reply.status() != StatusCode::TOO_MANY_REQUESTS;
            if is_final { Ok(reply) } else { Err(reply) }
        };
        let (Ok(reply) | Err(reply)) =
            first_reply.unwrap_or_default().get_or_try_init(from_stub).await.cloned();

        match ledger.add_reply(index, &reply, is_replayed) {
            Delivery::Deliver => return Some(reply),
            Delivery::LoseTarget => ledger.pause(true).await,
            Delivery::LoseRepeat => {}
            Delivery::HoldUntil(time) => return (!ledger.hold(index, time, hung_up).await).then_some(reply),
        }
        sleep(CLOSE_DELAY).await;
        ledger.connection_closed(index);
        None
    }

    async fn reply(&self, head: request::Parts, body: Bytes) -> Response<Bytes> {
        self.forward(head, body).await.unwrap_or_else(|error| {
            self.reject(StatusCode::BAD_GATEWAY, &format!("no reply from {}: {error:#}", self.stub_url))
        })
    }

    /// Sends the request to the stub, whatever host it names.
    async fn forward(&self, mut head: request::Parts, body: Bytes) -> anyhow::Result<Response<Bytes>> {
        let query = head.uri.query().map_or_default(|query| format!("?{query}"));
        let url = format!("{}{}{query}", self.stub_url, head.uri.path());
        remove_hop_by_hop(&mut head.headers);
        let request = self.client.request(head.method, url).headers(head.headers).body(body);
        let received = request.send().await.map_err(reqwest::Error::without_url)?;

        let mut reply = Response::new(Bytes::new());
        *reply.status_mut() = received.status();
        *reply.headers_mut() = received.headers().clone();
        remove_hop_by_hop(reply.headers_mut());
        *reply.body_mut() = response_body::read(received, BODY_BYTES_MAX).await?;
        Ok(reply)
    }

    /// Returns the proxy's own error response. The first one is also printed, because the shop may not show
    /// it.
    fn reject(&self, status: StatusCode, why: &str) -> Response<Bytes> {
        self.warning.call_once(|| errln!("Warning: --payment-proxy: {why}"));
        let mut response = Response::new(Bytes::from(format!("loadtest race --payment-proxy: {why}\n")));
        *response.status_mut() = status;
        response
    }
}

fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let connection = headers.get(header::CONNECTION).cloned();
    let named = connection.iter().flat_map(|names| names.to_str().unwrap_or_default().split(','));
    for name in named.map(str::trim).chain(HOP_BY_HOP_HEADERS) {
        headers.remove(name);
    }
}
