//! A proxy in front of PostgreSQL, which can close or forget its connections.

use std::net::SocketAddr;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// What a proxy does to the connections that are open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    Close,
    /// Passes nothing on, and does not tell the client, as a firewall does.
    Forget,
}

pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    cuts: watch::Sender<Cut>,
    server: watch::Sender<SocketAddr>,
}

impl Relay {
    pub(crate) async fn start(listen: &str, server: SocketAddr) -> std::io::Result<Self> {
        let (listener, cuts) = (TcpListener::bind(listen).await?, watch::Sender::new(Cut::Close));
        let server = watch::Sender::new(server);
        let relay = Self { address: listener.local_addr()?, cuts: cuts.clone(), server: server.clone() };
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let server = *server.borrow();
                tokio::spawn(pass(client, TcpStream::connect(server).await.unwrap(), cuts.subscribe()));
            }
        });
        Ok(relay)
    }

    /// Passes new connections to another server.
    pub(crate) fn lead_to(&self, server: SocketAddr) {
        self.server.send_replace(server);
    }

    /// Cuts the connections that are open. New ones work.
    pub(crate) async fn cut(&self, how: Cut) {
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
