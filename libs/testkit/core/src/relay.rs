//! [`Relay`]: a TCP proxy that a test puts in front of a server to simulate network failures. It can close
//! or black-hole its connections, and redirect new ones to another server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// How [`Relay::cut`] breaks the open connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// Closes both ends.
    Close,
    /// Stops forwarding but keeps both ends open, like a firewall that has forgotten the connection.
    Forget,
}

/// A TCP proxy for tests.
pub struct Relay {
    /// Where clients connect.
    pub address: SocketAddr,
    /// Broadcasts a cut. Each connection holds a receiver for as long as it is being forwarded.
    cut_tx: watch::Sender<Cut>,
    /// Where new connections are forwarded to.
    server_address: watch::Sender<SocketAddr>,
    accepted: Arc<AtomicUsize>,
}

impl Relay {
    /// Listens at `listen_address`, and forwards each connection to `server`.
    pub async fn start(listen_address: &str, server: SocketAddr) -> std::io::Result<Self> {
        let listener = TcpListener::bind(listen_address).await?;
        // The initial value has no effect, because connections react only to changes.
        let cut_tx = watch::Sender::new(Cut::Close);
        let server_address = watch::Sender::new(server);
        let accepted = Arc::new(AtomicUsize::new(0));
        let relay = Self {
            address: listener.local_addr()?,
            cut_tx: cut_tx.clone(),
            server_address: server_address.clone(),
            accepted: accepted.clone(),
        };

        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                accepted.fetch_add(1, Relaxed);
                let address = *server_address.borrow();
                let server = TcpStream::connect(address).await.expect("the server");
                tokio::spawn(forward(client, server, cut_tx.subscribe()));
            }
        });
        Ok(relay)
    }

    /// Returns how many connections the proxy has accepted.
    pub fn accepted(&self) -> usize {
        self.accepted.load(Relaxed)
    }

    /// Forwards new connections to another server.
    pub fn lead_to(&self, server: SocketAddr) {
        self.server_address.send_replace(server);
    }

    /// Cuts the open connections, and waits until none is being forwarded. Later connections work normally.
    pub async fn cut(&self, cut: Cut) {
        self.cut_tx.send_replace(cut);
        self.cut_tx.closed().await;
    }
}

/// Copies bytes in both directions until the connection ends or is cut.
async fn forward(mut client: TcpStream, mut server: TcpStream, mut cut_rx: watch::Receiver<Cut>) {
    tokio::select! {
        _ = copy_bidirectional(&mut client, &mut server) => return,
        _ = cut_rx.changed() => {}
    }

    if *cut_rx.borrow() == Cut::Forget {
        // Let `Relay::cut` return, but keep both sockets open forever.
        drop(cut_rx);
        std::future::pending::<()>().await;
    }
}
