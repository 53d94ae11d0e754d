//! [`Relay`]: a TCP proxy that a test puts in front of a server to simulate network failures. It can close
//! or black-hole its connections, and redirect new ones to another server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;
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
    /// Broadcasts a cut. Each connection holds a receiver for as long as it is being forwarded. Each cut
    /// replaces the channel, so that it does not wait for later connections.
    cut_tx: Arc<Mutex<watch::Sender<Cut>>>,
    /// Where new connections are forwarded to.
    server_address: watch::Sender<SocketAddr>,
    accepted: Arc<AtomicUsize>,
}

impl Relay {
    /// Listens at `listen_address`, and forwards each connection to `server`.
    pub async fn start(listen_address: &str, server: SocketAddr) -> std::io::Result<Self> {
        let listener = TcpListener::bind(listen_address).await?;
        // The initial value has no effect, because connections react only to changes.
        let cut_tx = Arc::new(Mutex::new(watch::Sender::new(Cut::Close)));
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
                tokio::spawn(forward(client, server, cut_tx.lock().subscribe()));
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
        let cut_tx = std::mem::replace(&mut *self.cut_tx.lock(), watch::Sender::new(cut));
        cut_tx.send_replace(cut);
        cut_tx.closed().await;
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

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Connects through the relay, and returns both ends once a byte has passed.
    async fn connect(relay: &Relay, listener: &TcpListener) -> [TcpStream; 2] {
        let mut client = TcpStream::connect(relay.address).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        client.write_u8(1).await.unwrap();
        server.read_u8().await.unwrap();
        [client, server]
    }

    #[tokio::test]
    async fn a_cut_does_not_wait_for_a_connection_that_arrives_during_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay = Relay::start("127.0.0.1:0", listener.local_addr().unwrap()).await.unwrap();
        let [mut earlier, _server] = connect(&relay, &listener).await;

        let mut cut = pin!(relay.cut(Cut::Close));
        let mut context = Context::from_waker(Waker::noop());
        assert!(cut.as_mut().poll(&mut context).is_pending());
        let _later = connect(&relay, &listener).await;

        assert!(earlier.read_u8().await.is_err(), "the earlier connection is closed");
        assert!(cut.poll(&mut context).is_ready());
    }
}
