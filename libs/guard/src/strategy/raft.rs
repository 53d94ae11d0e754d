//! `raft` and `raft-unfenced`: this project's lock cluster.
//!
//! **How it works.** Each service instance has one session, which it keeps alive. Three members agree on the
//! holder of each lock, and the requests wait in a queue. See
//! [the lock cluster](../../../../lock-cluster/README.md).
//!
//! **What it guarantees.** No seat is sold twice with `raft`: the write checks the fencing token, and rejects
//! a holder that has lost its lock. It also compares the row's version, because a paused holder may write
//! *before* its successor, when its token is still the newest (decision 0013). `raft-unfenced` leaves both
//! checks out.
//!
//! **What breaks it.** `raft-unfenced` sells a seat twice if a holder is paused for longer than its session
//! lives. Without a majority of the members, no lock can be granted.
//!
//! **Source.** [The Raft paper](https://raft.github.io/raft.pdf); the lock service follows Google's Chubby.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lock_client::{ClientConfig, Grant, LockClient, LockError};
use parking_lot::Mutex;
use service_db::Db;
use service_kit::traces;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{sleep, timeout};

use super::{Acquiring, HeldLock, LockService, Releasing};
use crate::cluster_check::{ADMISSION_TIMEOUT, ClusterIdCheck};
use crate::{GuardError, ShopRun};

/// How long a readiness check may take: longer than most elections.
const READY_TIMEOUT: Duration = Duration::from_millis(1_800);
/// How long a request waits for a cluster that commits nothing: two elections.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(4);
/// How often waiting requests check that the cluster still has a quorum.
const QUORUM_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// For a slow cluster, [`READY_TIMEOUT`] and [`QUORUM_TIMEOUT`] stretch to this multiple of its measured
/// response time.
const RESPONSE_TIME_FACTOR: u32 = 3;
/// How long a slow check's result may be reused: two intervals of the Docker Compose health check.
const SLOW_RESULT_TTL: Duration = Duration::from_secs(30);

/// This instance's client of the lock cluster, with checks for quorum loss and readiness.
#[derive(Debug)]
pub(crate) struct Cluster {
    config: ClientConfig,
    /// Whether the cluster may delay this instance's calls to batch them.
    has_batching_delay: bool,
    /// Created on first use.
    client: OnceCell<LockClient>,
    /// Unset until [`Cluster::start_id_check`] has succeeded.
    id_check: OnceCell<ClusterIdCheck>,
    /// When a quorum last committed an acquire or a quorum check from this instance.
    committed_at: Mutex<Instant>,
    /// Lets one waiting request check the quorum on behalf of all.
    quorum_check_permit: Semaphore,
    slow_checks: SlowChecks,
}

impl HeldLock for Grant {
    fn fencing_token(&self) -> Option<u64> {
        Some(Grant::fencing_token(self))
    }

    fn is_lost(&self) -> bool {
        Grant::is_lost(self)
    }

    fn pause_keep_alive(&self) -> Box<dyn Send> {
        // Give this instance's later requests a new session, so that their locks outlive the paused one.
        self.retire_session();
        Box::new(Grant::pause_keep_alive(self))
    }

    fn release(self: Box<Self>) -> Releasing {
        Box::pin(async move { _ = Grant::release(*self).await })
    }
}

impl LockService for Cluster {
    fn acquire(self: Arc<Self>, names: &[String], wait: Duration) -> Acquiring<'_> {
        Box::pin(async move {
            let client = self.client().await.map_err(guard_error)?;
            let grant = tokio::select! {
                biased;
                grant = client.acquire_traced(names, wait, traces::traceparent()) => {
                    grant.map_err(guard_error)?
                }
                error = self.quorum_lost(client) => return Err(error),
            };
            *self.committed_at.lock() = Instant::now();

            // Check after the grant, so that an outage is not reported as a failed cluster id check.
            self.ensure_admitted(ADMISSION_TIMEOUT).await?;
            Ok(Box::new(grant) as Box<dyn HeldLock>)
        })
    }

    fn has_queue(&self) -> bool {
        true
    }

    fn raise_token_floor(&self, token: u64) {
        if let Some(client) = self.client.get() {
            client.raise_token_floor(token);
        }
    }
}

impl Cluster {
    pub(crate) fn new(config: ClientConfig) -> Self {
        Self {
            config,
            has_batching_delay: false,
            client: OnceCell::new(),
            id_check: OnceCell::new(),
            committed_at: Mutex::new(Instant::now()),
            quorum_check_permit: Semaphore::new(1),
            slow_checks: SlowChecks::default(),
        }
    }

    pub(crate) fn label(&self) -> &str {
        &self.config.label
    }

    pub(crate) fn has_urls(&self) -> bool {
        self.config.urls.iter().any(|url| !url.trim().is_empty())
    }

    pub(crate) fn with_batching_delay(self) -> Self {
        Self { has_batching_delay: true, ..self }
    }

    /// Starts checking that all instances on `db` use the same cluster. Fails if one of them does not.
    pub(crate) async fn start_id_check(&self, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<()> {
        self.id_check.get_or_try_init(|| ClusterIdCheck::start(&self.config, db, shop)).await.map(drop)
    }

    /// Fails unless the cluster id check admits this instance within `wait`. Passes if it was never started.
    pub(crate) async fn ensure_admitted(&self, wait: Duration) -> Result<(), GuardError> {
        match self.id_check.get() {
            Some(id_check) => id_check.ensure_admitted(wait).await,
            None => Ok(()),
        }
    }

    /// Completes when this instance has seen no commit for [`QUORUM_TIMEOUT`]. An acquire alone cannot tell
    /// a long queue from quorum loss: it gets no response in either case.
    async fn quorum_lost(&self, client: &LockClient) -> GuardError {
        let started_at = Instant::now();
        loop {
            let silent_for = started_at.max(*self.committed_at.lock()).elapsed();
            let limit = QUORUM_TIMEOUT.max(RESPONSE_TIME_FACTOR * client.response_time());
            let Some(time_left) = limit.checked_sub(silent_for) else {
                return GuardError::LockUnavailable(format!("no response from a quorum for {limit:?}"));
            };

            // The timer starts now, so the check below counts toward the interval.
            let next_check = sleep(time_left.min(QUORUM_CHECK_INTERVAL));
            if silent_for >= QUORUM_CHECK_INTERVAL
                && let Ok(_permit) = self.quorum_check_permit.try_acquire()
                && Box::pin(client.check(time_left)).await.is_ok()
            {
                *self.committed_at.lock() = Instant::now();
            }
            next_check.await;
        }
    }

    /// The readiness check: passes if a lock could be acquired now.
    pub(crate) async fn check_ready(&self) -> Result<(), LockError> {
        let client = self.client().await?.clone();
        let scaled_timeout = RESPONSE_TIME_FACTOR * client.response_time();
        if scaled_timeout <= READY_TIMEOUT {
            return client.check(READY_TIMEOUT).await;
        }
        self.slow_checks.run(async move { client.check(scaled_timeout).await }).await
    }

    async fn client(&self) -> Result<&LockClient, LockError> {
        let connect = async || {
            let config = self.config.clone();
            if self.has_batching_delay {
                LockClient::connect_with_batching_delay(config).await
            } else {
                LockClient::connect(config).await
            }
        };
        self.client.get_or_try_init(connect).await
    }

    /// Closes the session, which releases its locks, and stops the cluster id check.
    pub(crate) async fn close(&self) {
        if let Some(client) = self.client.get() {
            client.close().await;
        }
        if let Some(id_check) = self.id_check.get() {
            id_check.stop();
        }
    }
}

/// Runs readiness checks for a cluster that may take longer than [`READY_TIMEOUT`] to respond.
#[derive(Debug, Default)]
struct SlowChecks {
    last: Arc<Mutex<Option<FinishedCheck>>>,
}

#[derive(Debug)]
struct FinishedCheck {
    finished_at: tokio::time::Instant,
    result: Result<(), LockError>,
}

impl SlowChecks {
    /// Runs `check` to completion in the background. If it exceeds [`READY_TIMEOUT`], returns a recent
    /// check's result, or an error if there is none.
    async fn run(
        &self,
        check: impl Future<Output = Result<(), LockError>> + Send + 'static,
    ) -> Result<(), LockError> {
        let last = self.last.clone();
        let task = tokio::spawn(async move {
            let result = check.await;
            *last.lock() = Some(FinishedCheck { finished_at: tokio::time::Instant::now(), result });
        });
        _ = timeout(READY_TIMEOUT, task).await;

        match &*self.last.lock() {
            Some(last) if last.finished_at.elapsed() < SLOW_RESULT_TTL => last.result.clone(),
            _ => {
                Err(LockError::Unavailable { detail: "the readiness check is still in progress".to_owned() })
            }
        }
    }
}

fn guard_error(error: LockError) -> GuardError {
    match error {
        LockError::Held | LockError::WaitTimeout => GuardError::WaitTimeout,
        LockError::Invalid { ref slug, .. } if slug == "unauthorized" => GuardError::TokenRejected,
        LockError::Unavailable { .. }
        | LockError::SessionLost
        | LockError::NotFound { .. }
        | LockError::Invalid { .. } => GuardError::LockUnavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_late_check_passes_only_if_a_recent_one_has_passed() {
        let checks = SlowChecks::default();
        let slow_check = async |result| {
            sleep(READY_TIMEOUT * 3 / 2).await;
            result
        };
        let is_unavailable = |result| matches!(result, Err(LockError::Unavailable { .. }));

        // Each check finishes during the next run, which returns its result. The first run has none.
        assert!(is_unavailable(checks.run(slow_check(Err(LockError::SessionLost))).await));
        assert_eq!(checks.run(slow_check(Ok(()))).await, Err(LockError::SessionLost));
        assert_eq!(checks.run(slow_check(Ok(()))).await, Ok(()));

        // A result that is too old is not reused.
        sleep(SLOW_RESULT_TTL).await;
        assert!(is_unavailable(checks.run(slow_check(Ok(()))).await));
    }
}
