//! Test support: a TCP proxy in front of a node, which can close, blackhole or throttle connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// Roughly the payload of one Ethernet packet.
const PACKET_BYTES: usize = 1_400;
/// Throttles a connection to about 20 kB per second.
const THROTTLE_DELAY_PER_BYTE: Duration = Duration::from_micros(50);
/// The start of a request to upgrade from HTTP to the binary protocol.
const UPGRADE_PREFIX: &[u8] = b"GET /v1/pipe";

/// Forwards connections to one node, or round-robin to several.
pub(crate) struct Proxy {
    url: String,
    state: Arc<State>,
    accept_task: AbortHandle,
}

/// The fault switches and counters that the proxy shares with its connection tasks.
#[derive(Default)]
struct State {
    drops_responses: AtomicBool,
    /// Rejects upgrades, like a server without the binary protocol.
    rejects_upgrades: AtomicBool,
    /// The number of connections accepted so far.
    accepted: AtomicU32,
    /// Each increment closes all open connections.
    disconnects: watch::Sender<u32>,
    /// Each increment blackholes all open connections, like a firewall that has lost its state.
    blackholes: watch::Sender<u32>,
    /// The number of those blackholed connections that the client has closed.
    blackholed_closed: AtomicU32,
    /// Blackholes traffic to the node once a read exceeds one packet, like a path with a wrong MTU.
    drops_large_requests: AtomicBool,
    throttles_requests: AtomicBool,
}

impl Proxy {
    /// Starts a proxy in front of one node.
    pub(crate) async fn to(url: &str) -> Self {
        Self::round_robin(&[url.to_owned()]).await
    }

    /// Starts a load balancer without health checks.
    pub(crate) async fn round_robin(urls: &[String]) -> Self {
        let node_addrs = Vec::from_iter(urls.iter().map(|url| url.replace("http://", "")));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let state = Arc::new(State::default());
        let accept_task = tokio::spawn(accept_connections(listener, node_addrs, state.clone()));
        Self { url, state, accept_task: accept_task.abort_handle() }
    }

    pub(crate) fn url(&self) -> String {
        self.url.clone()
    }

    pub(crate) fn drop_responses(&self, enabled: bool) {
        self.state.drops_responses.store(enabled, Ordering::SeqCst);
    }

    pub(crate) fn reject_upgrades(&self) {
        self.state.rejects_upgrades.store(true, Ordering::SeqCst);
    }

    pub(crate) fn accepted(&self) -> u32 {
        self.state.accepted.load(Ordering::SeqCst)
    }

    /// Drops all traffic on the open connections, without closing them. New ones work.
    pub(crate) fn blackhole(&self) {
        self.state.blackholes.send_modify(|count| *count += 1);
    }

    /// Returns how many blackholed connections their clients have closed.
    pub(crate) fn blackholed_closed(&self) -> u32 {
        self.state.blackholed_closed.load(Ordering::SeqCst)
    }

    pub(crate) fn drop_large_requests(&self, enabled: bool) {
        self.state.drops_large_requests.store(enabled, Ordering::SeqCst);
    }

    pub(crate) fn throttle_requests(&self) {
        self.state.throttles_requests.store(true, Ordering::SeqCst);
    }

    /// Closes the open connections. New ones work.
    pub(crate) fn disconnect_all(&self) {
        self.state.disconnects.send_modify(|count| *count += 1);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accept_task.abort();
    }
}

/// Forwards each new connection to the next node in turn.
async fn accept_connections(listener: TcpListener, node_addrs: Vec<String>, state: Arc<State>) {
    while let Ok((client, _)) = listener.accept().await {
        let state = state.clone();
        let connection_number = state.accepted.fetch_add(1, Ordering::SeqCst) as usize;
        let node_addr = node_addrs[connection_number % node_addrs.len()].clone();
        tokio::spawn(async move {
            let mut disconnects = state.disconnects.subscribe();
            tokio::select! {
                () = forward(&state, client, &node_addr) => {}
                _ = disconnects.changed() => {}
            }
        });
    }
}

/// Forwards one connection in both directions, and applies the faults in `state`.
async fn forward(state: &State, mut client: TcpStream, node_addr: &str) {
    let mut prefix = [0; UPGRADE_PREFIX.len()];
    let Ok(len) = client.peek(&mut prefix).await else {
        return;
    };
    if state.rejects_upgrades.load(Ordering::SeqCst) && prefix[..len].starts_with(UPGRADE_PREFIX) {
        let not_found = b"HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        let _ = client.write_all(not_found).await;
        return;
    }

    let Ok(node) = TcpStream::connect(node_addr).await else {
        return;
    };
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_node, mut to_node) = node.into_split();
    let mut blackholes = state.blackholes.subscribe();
    tokio::select! {
        biased;
        _ = blackholes.changed() => {}
        () = forward_requests(state, &mut from_client, &mut to_node) => return,
        () = forward_responses(state, &mut from_node, &mut to_client) => return,
    }

    // The connection is now blackholed. The node's side stays open even after the client has closed its own.
    discard_until_closed(&mut from_client).await;
    state.blackholed_closed.fetch_add(1, Ordering::SeqCst);
    std::future::pending().await
}

async fn forward_requests(state: &State, from_client: &mut OwnedReadHalf, to_node: &mut OwnedWriteHalf) {
    // The buffer must be larger than a packet, or no read would count as large.
    let mut buffer = [0; 2_000];
    while let Ok(len @ 1..) = from_client.read(&mut buffer).await {
        if len > PACKET_BYTES && state.drops_large_requests.load(Ordering::SeqCst) {
            discard_until_closed(from_client).await;
            return;
        }
        if state.throttles_requests.load(Ordering::SeqCst) {
            tokio::time::sleep(THROTTLE_DELAY_PER_BYTE * len as u32).await;
        }
        if to_node.write_all(&buffer[..len]).await.is_err() {
            return;
        }
    }
}

async fn forward_responses(state: &State, from_node: &mut OwnedReadHalf, to_client: &mut OwnedWriteHalf) {
    let mut buffer = [0; 4_096];
    while let Ok(len @ 1..) = from_node.read(&mut buffer).await {
        if state.drops_responses.load(Ordering::SeqCst) {
            continue;
        }
        if to_client.write_all(&buffer[..len]).await.is_err() {
            return;
        }
    }
}

async fn discard_until_closed(reader: &mut OwnedReadHalf) {
    let _ = tokio::io::copy(reader, &mut tokio::io::sink()).await;
}
