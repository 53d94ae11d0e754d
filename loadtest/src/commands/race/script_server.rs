//! Lets the race script call its parent process, for what a k6 script cannot do itself.
//!
//! The server listens on loopback, under a random path, so other users of the machine cannot call it.

use anyhow::Context as _;
use axum::routing::MethodRouter;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// A server with one URL. Dropping it stops it.
pub(super) struct ScriptServer {
    pub(super) url: String,
    _task: JoinSet<std::io::Result<()>>,
}

impl ScriptServer {
    pub(super) async fn start(handlers: MethodRouter) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.context("cannot open a port for the script")?;
        let path = format!("/{:x}", rand::random::<u128>());
        let url = format!("http://{}{path}", listener.local_addr()?);

        let mut task = JoinSet::new();
        task.spawn(axum::serve(listener, axum::Router::new().route(&path, handlers)).into_future());
        Ok(Self { url, _task: task })
    }
}
