//! Test support: a TCP proxy in front of a node, which can close, blackhole or throttle connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;

const PACKET_BYTES: usize = 1_400;

/// Forwards connections to one node, or round-robin to several.
pub(crate) struct Proxy {
    url: String,
    state: Arc<State>,
    task: AbortHandle,
}

#[derive(Default)]
struct State {
    /// Drops the node's responses.
    mute: AtomicBool,
    /// Rejects upgrades, like a server without the binary protocol.
    no_pipe: AtomicBool,
    /// The number of connections accepted so far.
    accepted: AtomicU32,
    /// Each increment closes all open connections.
    cuts: watch::Sender<u32>,
    /// Each increment blackholes all open connections, like a firewall that has lost its state.
    blackholes: watch::Sender<u32>,
    /// The number of those blackholed connections that the client has closed.
    given_up: AtomicU32,
    /// Blackholes traffic to the node once a read exceeds one packet, like a path with a wrong MTU.
    drops_large: AtomicBool,
    /// The node gets about 20 kB per second.
    is_slow: AtomicBool,
}

impl Proxy {
    pub(crate) async fn to(url: &str) -> Self {
        Self::round_robin(&[url.to_owned()]).await
    }

    /// A load balancer without health checks.
    pub(crate) async fn round_robin(urls: &[String]) -> Self {
        let nodes = Vec::from_iter(urls.iter().map(|url| url.replace("http://", "")));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let state = Arc::new(State::default());
        let passing = state.clone();
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let state = passing.clone();
                let turn = state.accepted.fetch_add(1, Ordering::SeqCst) as usize;
                let node = nodes[turn % nodes.len()].clone();
                tokio::spawn(async move {
                    let mut cut = state.cuts.subscribe();
                    tokio::select! {
                        () = pass(&state, client, &node) => {}
                        _ = cut.changed() => {}
                    }
                });
            }
        });
        Self { url, state, task: task.abort_handle() }
    }

    pub(crate) fn url(&self) -> String {
        self.url.clone()
    }

    pub(crate) fn mute(&self, mute: bool) {
        self.state.mute.store(mute, Ordering::SeqCst);
    }

    pub(crate) fn reject_upgrades(&self) {
        self.state.no_pipe.store(true, Ordering::SeqCst);
    }

    pub(crate) fn accepted(&self) -> u32 {
        self.state.accepted.load(Ordering::SeqCst)
    }

    /// Drops all traffic on the open connections, without closing them. New ones work.
    pub(crate) fn blackhole(&self) {
        self.state.blackholes.send_modify(|times| *times += 1);
    }

    pub(crate) fn given_up(&self) -> u32 {
        self.state.given_up.load(Ordering::SeqCst)
    }

    pub(crate) fn drop_large(&self, drops: bool) {
        self.state.drops_large.store(drops, Ordering::SeqCst);
    }

    pub(crate) fn slow_down(&self) {
        self.state.is_slow.store(true, Ordering::SeqCst);
    }

    pub(crate) fn cut(&self) {
        self.state.cuts.send_modify(|cuts| *cuts += 1);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn pass(state: &State, mut client: TcpStream, node: &str) {
    let mut first = [0; 12];
    let Ok(peeked) = client.peek(&mut first).await else {
        return;
    };
    if state.no_pipe.load(Ordering::SeqCst) && first[..peeked].starts_with(b"GET /v1/pipe") {
        let none = b"HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        let _ = client.write_all(none).await;
        return;
    }
    let Ok(node) = TcpStream::connect(node).await else {
        return;
    };
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_node, mut to_node) = node.into_split();
    let mut blackholes = state.blackholes.subscribe();
    let there = async {
        let mut buffer = [0; 2_000];
        while let Ok(read @ 1..) = from_client.read(&mut buffer).await {
            if read > PACKET_BYTES && state.drops_large.load(Ordering::SeqCst) {
                let _ = tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await;
                return;
            }
            if state.is_slow.load(Ordering::SeqCst) {
                tokio::time::sleep(Duration::from_micros(50 * read as u64)).await;
            }
            if to_node.write_all(&buffer[..read]).await.is_err() {
                return;
            }
        }
    };
    let back = async {
        let mut buffer = [0; 4_096];
        while let Ok(read @ 1..) = from_node.read(&mut buffer).await {
            if state.mute.load(Ordering::SeqCst) {
                continue;
            }
            if to_client.write_all(&buffer[..read]).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        _ = blackholes.changed() => {}
        () = there => return,
        () = back => return,
    }
    let _ = tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await;
    state.given_up.fetch_add(1, Ordering::SeqCst);
    // The node never learns that the connection has ended.
    std::future::pending().await
}
