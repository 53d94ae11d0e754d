//! A member embedded in another program. It starts before the program's own work, and stops after it.

use anyhow::{Context as _, anyhow};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::{Node, NodeSetup};

/// A member that runs inside a program with other work.
///
/// If the member fails (for example, its disk does), it cancels the process's shutdown token, so that the
/// whole program stops. It closes its own ports at once; the program gets its locks from the other members
/// until it has stopped.
#[derive(Debug)]
pub struct HostedNode {
    /// Tells the `hosting` task to shut the member down.
    stop: CancellationToken,
    /// The task that owns the member; see [`supervise`].
    hosting: JoinHandle<anyhow::Result<()>>,
}

impl HostedNode {
    /// Starts the member. `shutdown` is the program's token. It does not stop the member, because the
    /// program needs locks until it has stopped; but the member cancels it when it fails.
    ///
    /// # Errors
    /// The member did not start.
    pub async fn start_from(setup: NodeSetup, shutdown: &CancellationToken) -> anyhow::Result<Self> {
        let node = Node::start_from(setup)
            .await
            .context("the lock cluster's member in this process did not start")?;
        let stop = CancellationToken::new();
        let hosting = tokio::spawn(supervise(node, stop.clone(), shutdown.clone()));
        Ok(Self { stop, hosting })
    }

    /// Stops the member. Call it after everything in the process that holds locks has stopped. A leader first
    /// transfers leadership.
    ///
    /// # Errors
    /// The member had failed. The program should exit with an error, so that its supervisor notices.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.stop.cancel();
        self.hosting.await?
    }
}

/// Runs the member until `stop` is cancelled or the member fails, and then shuts it down. A failure also
/// cancels `shutdown`, the program's token.
async fn supervise(node: Node, stop: CancellationToken, shutdown: CancellationToken) -> anyhow::Result<()> {
    let stopped = async {
        // The host drains its requests between the two signals.
        stop.run_until_cancelled(shutdown.cancelled()).await;
        node.expect_shutdown();
        stop.cancelled().await;
    };
    let result = tokio::select! {
        () = stopped => Ok(()),
        reason = node.failed() => {
            tracing::error!(reason, "the lock cluster's member in this process failed");
            shutdown.cancel();
            Err(anyhow!("the lock cluster's member in this process had to stop: {reason}"))
        }
    };
    node.hand_over_and_shut_down().await;
    result
}
