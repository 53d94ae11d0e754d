//! A TCP proxy that can close or black-hole its connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// What a proxy does to the connections that are open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// Closes both ends.
    Close,
    /// Silently stops forwarding, as a firewall does.
    Forget,
}

/// A TCP proxy for tests.
pub struct Relay {
    /// Where clients connect.
    pub address: SocketAddr,
    cuts: watch::Sender<Cut>,
    server: watch::Sender<SocketAddr>,
    accepted: Arc<AtomicUsize>,
}

impl Relay {
    /// Listens at `listen`, and passes each connection to `server`.
    pub async fn start(listen: &str, server: SocketAddr) -> std::io::Result<Self> {
        let (listener, cuts) = (TcpListener::bind(listen).await?, watch::Sender::new(Cut::Close));
        let server = watch::Sender::new(server);
        let accepted = Arc::new(AtomicUsize::new(0));
        let relay = Self {
            address: listener.local_addr()?,
            cuts: cuts.clone(),
            server: server.clone(),
            accepted: accepted.clone(),
        };
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                accepted.fetch_add(1, Relaxed);
                let server = *server.borrow();
                tokio::spawn(pass(
                    client,
                    TcpStream::connect(server).await.expect("the server"),
                    cuts.subscribe(),
                ));
            }
        });
        Ok(relay)
    }

    /// Returns how many connections it has accepted.
    pub fn accepted(&self) -> usize {
        self.accepted.load(Relaxed)
    }

    /// Forwards new connections to another server.
    pub fn lead_to(&self, server: SocketAddr) {
        self.server.send_replace(server);
    }

    /// Cuts the connections that are open. New ones work.
    pub async fn cut(&self, how: Cut) {
        self.cuts.send_replace(how);
        self.cuts.closed().await;
    }
}

async fn pass(mut client: TcpStream, mut server: TcpStream, mut cuts: watch::Receiver<Cut>) {
    tokio::select! {
        _ = copy_bidirectional(&mut client, &mut server) => return,
        _ = cuts.changed() => {}
    }
    if *cuts.borrow() == Cut::Forget {
        drop(cuts);
        std::future::pending::<()>().await;
    }
}
