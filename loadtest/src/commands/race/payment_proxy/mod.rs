//! `--payment-proxy`: forwards the shop's requests to its payment stub, and loses a reply when the race
//! script asks for that. The stub handles the call, but the shop only sees its connection close.
//!
//! [`Record`] decides which replies are lost. This file has the HTTP around it. Requests may contain API
//! keys, so no header's value, query or body is printed or passed to the script.

mod record;

use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::{Context as _, bail};
use axum::Json;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, Method, Request, Response, StatusCode, header, request};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use kit_output::errln;
use parking_lot::Mutex;
use service_kit::response_body;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::record::{Delivery, Record, Target};
use super::script_server::ScriptServer;
use crate::cli::ProxyRoute;

/// How long the shop may take to send a request, and the stub to reply. A purchase has the same timeout.
const TIMEOUT: Duration = Duration::from_secs(60);
const BODY_BYTES_MAX: usize = response_body::LEN_MAX;
/// As many as `--buyers` allows. Further connections wait.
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
    /// Serves `scripts/race/proxy.js`.
    pub(super) control: ScriptServer,
    _task: JoinSet<()>,
}

struct Forwarder {
    client: reqwest::Client,
    stub_url: String,
    /// The current record. A call keeps the one in which it began.
    record: Mutex<Arc<Mutex<Record>>>,
    warning: Once,
}

impl PaymentProxy {
    /// Opens the port. `client` has the TLS settings for the stub.
    pub(super) async fn start(route: &ProxyRoute, client: reqwest::ClientBuilder) -> anyhow::Result<Self> {
        let address = route.address();
        let listener =
            TcpListener::bind(&address).await.with_context(|| format!("cannot listen on {address}"))?;
        let forwarder = Arc::new(Forwarder {
            // The shop gets the stub's body as it is, with its `Content-Encoding`.
            client: client.no_gzip().no_brotli().no_zstd().no_deflate().timeout(TIMEOUT).build()?,
            stub_url: route.stub_url.clone(),
            record: Mutex::default(),
            warning: Once::new(),
        });

        let [starter, reader, notifier] = [(); 3].map(|()| Arc::clone(&forwarder));
        let start_record = async move |Json(target): Json<Option<Target>>| {
            *starter.record.lock() = Arc::new(Mutex::new(Record::new(target)));
        };
        let handlers = axum::routing::put(start_record)
            .get(async move || Json(reader.record().lock().calls.clone()))
            .post(async move || notifier.record().lock().end_loss());
        let control = ScriptServer::start(handlers).await?;

        let mut task = JoinSet::new();
        task.spawn(forwarder.serve(listener));
        Ok(Self { control, _task: task })
    }
}

impl Forwarder {
    fn record(&self) -> Arc<Mutex<Record>> {
        Arc::clone(&self.record.lock())
    }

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
        // 1. Read the request.
        let (head, body) = request.into_parts();
        if !head.uri.path().starts_with('/') {
            let why = "a request had no path; set the shop's payment URL, and not its HTTP proxy";
            return Ok(self.reject(StatusCode::BAD_REQUEST, why).map(Body::from));
        }
        let Ok(Ok(body)) = timeout(TIMEOUT, to_bytes(Body::new(body), BODY_BYTES_MAX)).await else {
            let why = "a request was incomplete, too slow, or larger than 4 MiB";
            return Ok(self.reject(StatusCode::BAD_REQUEST, why).map(Body::from));
        };
        let record = self.record();
        let is_call = head.method != Method::GET && head.method != Method::HEAD;
        let call = if is_call { record.lock().add_call(&head, &body) } else { None };

        // 2. Let the stub handle it.
        let reply = self.forward(head, body).await.unwrap_or_else(|error| {
            self.reject(StatusCode::BAD_GATEWAY, &format!("no reply from {}: {error:#}", self.stub_url))
        });

        // 3. Deliver the reply, or lose it.
        let Some(call) = call.filter(|&call| record.lock().add_reply(call, &reply) == Delivery::Lose) else {
            return Ok(reply.map(Body::from));
        };
        sleep(CLOSE_DELAY).await;
        record.lock().connection_closed(call);
        bail!("the reply is lost")
    }

    /// Sends the request to the stub, whatever host it names.
    async fn forward(&self, mut head: request::Parts, body: Bytes) -> anyhow::Result<Response<Bytes>> {
        let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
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
