//! Listens on a port, serves requests, and stops.
//!
//! This replaces `axum::serve`, which waits forever for long-lived responses. Here a shutdown accepts no new
//! connections, closes idle ones, and gives requests in progress [`DRAIN`] to finish. Then the remaining
//! connections are closed.
//!
//! The number of connections is limited ([`Slots`]), and so is the duration of each phase: 75 s for the head
//! of a request, 10 s for its body, and on Linux 30 s for a response that the client does not read.
//!
//! [`Hosts`] rejects requests that another site's page may have sent, before they reach the routes.
//!
//! HTTP/1.1 only: if a connection is lost, one request is lost, not hundreds.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use anyhow::Context as _;
use axum::{Router, body::Body, response::Response};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, StatusCode, header};
use hyper::{
    Request,
    body::{Body as HttpBody, Frame, Incoming, SizeHint},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use kit_host::reserved_port;
use kit_host::reserved_port::listen;
use parking_lot::Mutex;
use service_core::problem;
use service_core::problem::Problem;
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
    task::{AbortHandle, JoinHandle, JoinSet},
};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::calling::identity;
use crate::calling::identity::LocalAddr;
use crate::calling::outgoing::LocalRegistration;
use crate::serving::connection_slots::{Slot, Slots};
use crate::serving::hosts::{Hosts, rejection_response};
use crate::starting::limits;

/// How long requests in progress may continue after a shutdown has begun.
pub const DRAIN: Duration = Duration::from_secs(4);
/// How long after the start of a shutdown the workers are aborted. A database that is down would keep them
/// retrying. Like after a crash, the next instance finishes their work.
const WORKERS_TIMEOUT: Duration = DRAIN.saturating_add(Duration::from_millis(500));
/// How long after the start of a shutdown the cleanup is abandoned.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a connection may be idle. Our clients close theirs earlier.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// How long a client may take to read a response.
#[cfg(target_os = "linux")]
const UNREAD_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout for sending a 503 to an evicted connection.
const EVICTION_RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// A connection's remote address. Each request from the network has it as an extension.
#[derive(Debug, Clone, Copy)]
pub struct Remote(pub SocketAddr);

/// Listens on an address, or takes the socket of its [`reserved_port::ReservedPort`]. An error names
/// the address.
pub fn bind(addr: SocketAddr) -> anyhow::Result<TcpListener> {
    bind_for_flag(addr, "--listen")
}

/// Like [`bind`], for an address that is set by a flag other than `--listen`.
pub fn bind_for_flag(addr: SocketAddr, flag: &str) -> anyhow::Result<TcpListener> {
    let listener = match reserved_port::take(addr) {
        Some(reserved) => TcpListener::from_std(reserved),
        None => listen(addr),
    };
    listener.map_err(|error| cannot_listen(addr, flag, error))
}

/// Explains why a program cannot listen on an address, and names the flag that changes it.
pub fn cannot_listen(addr: SocketAddr, flag: &str, error: io::Error) -> anyhow::Error {
    let advice = match error.kind() {
        io::ErrorKind::AddrInUse => "another program is using this port. Stop it, or choose another port",
        io::ErrorKind::PermissionDenied if addr.port() < 1024 => {
            "ports below 1024 require root privileges. Choose a higher port"
        }
        _ => return anyhow::Error::new(error).context(format!("cannot listen on {addr} ({flag})")),
    };
    anyhow::anyhow!("cannot listen on {addr}: {advice} with {flag}")
}

/// What the `start` function of a service returns.
///
/// It is boxed to save compile time: every crate that awaits an `async fn` compiles its body again, which
/// would be the whole service.
pub type Starting = BoxFuture<'static, anyhow::Result<Running>>;

/// A running service. It stops when its shutdown token is cancelled.
pub struct Running {
    /// The address, with the real port if port 0 was requested.
    pub addr: SocketAddr,
    shutdown: CancellationToken,
    /// The server's task and the workers.
    tasks: Vec<JoinHandle<()>>,
    /// Cleanup to run after the tasks. The mutex only makes `Running` `Sync`.
    cleanup: Mutex<Vec<BoxFuture<'static, ()>>>,
}

impl Running {
    /// Adds a worker, which must stop at the same shutdown token.
    #[must_use]
    pub fn also(mut self, worker: JoinHandle<()>) -> Self {
        self.tasks.push(worker);
        self
    }

    /// Adds work to do after all workers have stopped, such as closing the database.
    #[must_use]
    pub fn finally(mut self, cleanup: impl Future<Output = ()> + Send + 'static) -> Self {
        self.cleanup.get_mut().push(Box::pin(cleanup));
        self
    }

    /// Waits until the service has stopped, which takes at most 6 seconds after its token is cancelled. An
    /// error means that a part of it panicked.
    pub async fn join(self) -> anyhow::Result<()> {
        let Self { shutdown, tasks, cleanup, .. } = self;
        let abort_handles = Vec::from_iter(tasks.iter().map(JoinHandle::abort_handle));
        let mut result = Ok(());
        let stop = async {
            for task in tasks {
                if let Err(error) = task.await
                    && error.is_panic()
                {
                    result = Err(error).context("a service task failed");
                }
            }
            for cleanup in cleanup.into_inner() {
                cleanup.await;
            }
        };
        let time_out = async {
            shutdown.cancelled().await;
            tokio::time::sleep(WORKERS_TIMEOUT).await;
            abort_handles.iter().for_each(AbortHandle::abort);
            tokio::time::sleep(CLEANUP_TIMEOUT - WORKERS_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            () = stop => {}
            () = time_out => tracing::warn!("stopping before the database and the lock session were closed"),
        }
        result
    }
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").field("addr", &self.addr).finish_non_exhaustive()
    }
}

/// Serves requests to `hosts` until `shutdown` is cancelled.
pub fn serve(listener: TcpListener, router: Router, hosts: Hosts, shutdown: CancellationToken) -> Running {
    let addr = listener.local_addr().expect("a listening socket has an address");
    // Callers in this process reach the router without a socket.
    let registration = LocalRegistration::open(addr, router.clone());
    let task = tokio::spawn(accept_loop(listener, registration, router, hosts.into(), shutdown.clone()));
    Running { addr, shutdown, tasks: vec![task], cleanup: Mutex::default() }
}

/// Accepts connections until the shutdown, and then drains the requests in progress.
async fn accept_loop(
    listener: TcpListener,
    registration: LocalRegistration,
    router: Router,
    hosts: Arc<Hosts>,
    shutdown: CancellationToken,
) {
    let slots = Slots::new(limits::connections_max());
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = shutdown.cancelled() => break,
            accepted = listener.accept() => match accepted {
                Ok((stream, remote)) => {
                    // At the connection limit, further connections wait in the kernel's backlog.
                    let Some(slot) = shutdown.run_until_cancelled(slots.wait()).await else { break };
                    let router = router.clone();
                    let hosts = hosts.clone();
                    connections.spawn(
                        serve_connection(stream, Remote(remote), router, hosts, shutdown.clone(), slot)
                    );
                }
                Err(error) => {
                    // Usually too many open files. Retrying immediately would spin a CPU.
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
            // Remove finished tasks, or the set would keep growing.
            Some(_) = connections.join_next() => {}
        }
    }

    drop(listener);
    let drained = async {
        let connections_closed = async { while connections.join_next().await.is_some() {} };
        tokio::join!(registration.drain(), connections_closed);
    };
    if tokio::time::timeout(DRAIN, drained).await.is_err() {
        tracing::info!(connections = connections.len(), "closing connections that did not finish in time");
        connections.shutdown().await;
    }
}

/// Serves one connection until it closes, is evicted from its slot, or has been drained after a shutdown.
async fn serve_connection(
    stream: TcpStream,
    remote: Remote,
    router: Router,
    hosts: Arc<Hosts>,
    shutdown: CancellationToken,
    slot: Slot,
) {
    if let Err(error) = set_socket_options(&stream) {
        tracing::debug!(%error, "cannot set a connection's options");
    }
    let Ok(local) = stream.local_addr().map(LocalAddr) else { return };
    let slot = Arc::new(slot);
    let has_responded = Arc::new(AtomicBool::new(false));

    let handler = RequestHandler {
        router,
        hosts,
        remote,
        local,
        slot: slot.clone(),
        has_responded: has_responded.clone(),
    };
    let service = service_fn(move |request: Request<Incoming>| handler.handle(request));

    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    let result = tokio::select! {
        result = &mut connection => result,
        () = slot.lost() => {
            // Evicted. Clients expect an idle keep-alive connection to close, but a new one needs a response.
            if !has_responded.load(Relaxed)
                && let Some(parts) = connection.into_parts()
            {
                let stream = parts.io.into_inner();
                _ = tokio::time::timeout(EVICTION_RESPONSE_TIMEOUT, send_eviction_response(stream)).await;
            }
            return;
        }
        () = shutdown.cancelled() => {
            Pin::new(&mut connection).graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "connection ended");
    }
}

/// Passes one connection's requests to the router.
struct RequestHandler {
    router: Router,
    hosts: Arc<Hosts>,
    remote: Remote,
    local: LocalAddr,
    slot: Arc<Slot>,
    has_responded: Arc<AtomicBool>,
}

impl RequestHandler {
    fn handle(
        &self,
        mut request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<ResponseBody>, !>> + use<> {
        // Mark the connection as busy. If there is a body, `service/layers.rs` does that after reading it.
        if request.body().is_end_stream() {
            self.slot.work();
        }
        // With this extension, an upgraded connection can keep its slot.
        request.extensions_mut().insert(self.slot.clone());
        request.extensions_mut().insert(self.remote);
        request.extensions_mut().insert(self.local);
        let rejection = reject_if_foreign(&self.hosts, &request);

        let router = self.router.clone();
        let slot = self.slot.clone();
        let has_responded = self.has_responded.clone();
        async move {
            let mut response = match rejection {
                Some(response) => response,
                None => router.oneshot(request).await?,
            };
            close_if_stopping(&mut response);
            has_responded.store(true, Relaxed);
            Ok(response.map(|body| ResponseBody { body, slot }))
        }
    }
}

/// Returns an error response if the request may come from another site, or is meant for another process.
fn reject_if_foreign(hosts: &Hosts, request: &Request<Incoming>) -> Option<Response> {
    let headers = request.headers();
    let checked = hosts.check(request.method(), headers).and_then(|()| identity::check_run_id(headers));
    let problem = checked.err()?;
    Some(rejection_response(problem, headers, request.uri().path()))
}

/// Makes this the last response of its connection if the process is about to stop. Closing an idle connection
/// later would lose a request that the client sends at that moment.
fn close_if_stopping(response: &mut Response) {
    if crate::starting::shutdown::is_announced() && response.status() != StatusCode::SWITCHING_PROTOCOLS {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
}

/// Sends 503 on an evicted connection. Its request may have started just then, so the outcome is unknown.
async fn send_eviction_response(mut stream: TcpStream) -> io::Result<()> {
    let problem = Problem::outcome_unknown();
    let body = problem.detail("this port has too many connections; send the same request again").to_body();
    let media_type = problem::MEDIA_TYPE;
    let len = body.len();
    let response = format!(
        "HTTP/1.1 503 Service Unavailable\r\nretry-after: 1\r\nconnection: close\r\n\
         content-type: {media_type}\r\ncontent-length: {len}\r\n\r\n{body}"
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await?;
    // Closing with an unread request would reset the connection.
    stream.try_read(&mut [0; 4096]).map(drop)
}

fn set_socket_options(stream: &TcpStream) -> io::Result<()> {
    // Send small responses at once.
    stream.set_nodelay(true)?;
    // The kernel closes a connection if the client does not read, or has disappeared.
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_user_timeout(Some(UNREAD_RESPONSE_TIMEOUT))?;
    Ok(())
}

/// The body of a response. The connection is busy until the body is sent or dropped.
struct ResponseBody {
    body: Body,
    slot: Arc<Slot>,
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        self.slot.rest();
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn a_new_connection_that_loses_its_slot_gets_503() {
        let listener = bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a port");
        let addr = listener.local_addr().expect("an address");
        let (client, accepted) = tokio::join!(TcpStream::connect(addr), listener.accept());
        let slots = Slots::new(1);
        let slot = slots.take().expect("a slot is free");
        let _evicting_slot = slots.take();
        let (stream, _) = accepted.expect("a connection");
        let remote = Remote(stream.peer_addr().expect("the client's address"));

        serve_connection(stream, remote, Router::new(), Arc::default(), CancellationToken::new(), slot).await;

        let mut response = String::new();
        client.expect("a connection").read_to_string(&mut response).await.expect("a response");
        assert!(response.starts_with("HTTP/1.1 503"), "{response}");
        assert!(response.ends_with('}'), "{response}");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn the_kernel_closes_connections_whose_client_does_not_read() {
        let listener = bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a port");
        let addr = listener.local_addr().expect("an address");
        let (_client, accepted) = tokio::join!(TcpStream::connect(addr), listener.accept());
        let (stream, _) = accepted.expect("a connection");

        set_socket_options(&stream).expect("options");

        let timeout = socket2::SockRef::from(&stream).tcp_user_timeout().expect("an option");
        assert_eq!(timeout, Some(UNREAD_RESPONSE_TIMEOUT));
    }
}
