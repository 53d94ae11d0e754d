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
use parking_lot::{Mutex, MutexGuard};
use service_db::Db;
use service_kit::traces;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{sleep, timeout};

use super::{Acquiring, HeldLock, LockService, Releasing};
use crate::cluster_check::{ADMITTED_WITHIN, ClusterIdCheck};
use crate::{GuardError, ShopRun};

/// How long a readiness check may take: longer than most elections.
const CHECK_WITHIN: Duration = Duration::from_millis(1_800);
/// How long a request waits for a cluster that commits nothing: two elections.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(4);
/// How often waiting requests check that the cluster still has a quorum.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// For a slow cluster, [`CHECK_WITHIN`] and [`QUORUM_TIMEOUT`] stretch to this multiple of its measured
/// response time.
const RESPONSE_TIME_FACTOR: u32 = 3;
/// How long a slow check's result may be reused: two intervals of Compose's health check.
const SLOW_RESULT_VALID: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Cluster {
    config: ClientConfig,
    has_batching_delay: bool,
    /// Created on first use.
    client: OnceCell<LockClient>,
    id_check: OnceCell<ClusterIdCheck>,
    /// When a quorum last committed an acquire or a quorum check from this instance.
    committed_at: Mutex<Instant>,
    /// Lets one waiting request check the quorum on behalf of all.
    checking: Semaphore,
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
        // Later requests of this instance are not paused, and must not lose their locks together with this
        // one.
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
            *self.committed_at() = Instant::now();
            // Check after the grant, so that an outage is not reported as a failed cluster id check.
            self.ensure_admitted(ADMITTED_WITHIN).await?;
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
            checking: Semaphore::new(1),
            slow_checks: SlowChecks::default(),
        }
    }

    pub(crate) fn label(&self) -> &str {
        &self.config.label
    }

    /// Whether there is a cluster to call.
    pub(crate) fn has_urls(&self) -> bool {
        self.config.urls.iter().any(|url| !url.trim().is_empty())
    }

    pub(crate) fn with_batching_delay(self) -> Self {
        Self { has_batching_delay: true, ..self }
    }

    pub(crate) async fn admit(&self, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<()> {
        self.id_check.get_or_try_init(|| ClusterIdCheck::start(&self.config, db, shop)).await.map(drop)
    }

    pub(crate) async fn ensure_admitted(&self, within: Duration) -> Result<(), GuardError> {
        match self.id_check.get() {
            Some(id_check) => id_check.ensure(within).await,
            None => Ok(()),
        }
    }

    /// Completes when the cluster has committed nothing for [`QUORUM_TIMEOUT`]. An acquire alone cannot tell
    /// a long queue from quorum loss: it gets no response in either case.
    async fn quorum_lost(&self, client: &LockClient) -> GuardError {
        let called = Instant::now();
        loop {
            let silent_for = called.max(*self.committed_at()).elapsed();
            let limit = QUORUM_TIMEOUT.max(RESPONSE_TIME_FACTOR * client.answer_time());
            let Some(left) = limit.checked_sub(silent_for) else {
                return GuardError::LockUnavailable(format!("no response from a quorum for {limit:?}"));
            };
            let pause = sleep(left.min(CHECK_EVERY));
            if silent_for >= CHECK_EVERY
                && let Ok(_checking) = self.checking.try_acquire()
                && Box::pin(client.check(left)).await.is_ok()
            {
                *self.committed_at() = Instant::now();
            }
            pause.await;
        }
    }

    fn committed_at(&self) -> MutexGuard<'_, Instant> {
        self.committed_at.lock()
    }

    /// Whether a lock could be acquired now.
    pub(crate) async fn check(&self) -> Result<(), LockError> {
        let client = self.client().await?.clone();
        let needed = RESPONSE_TIME_FACTOR * client.answer_time();
        if needed <= CHECK_WITHIN {
            return client.check(CHECK_WITHIN).await;
        }
        self.slow_checks.run(async move { client.check(needed).await }).await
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

    pub(crate) async fn close(&self) {
        if let Some(client) = self.client.get() {
            client.close().await;
        }
        if let Some(id_check) = self.id_check.get() {
            id_check.end();
        }
    }
}

/// Runs readiness checks for a cluster that may take longer than [`CHECK_WITHIN`] to respond.
#[derive(Debug, Default)]
struct SlowChecks {
    last: Arc<Mutex<Option<EndedCheck>>>,
}

#[derive(Debug)]
struct EndedCheck {
    at: tokio::time::Instant,
    result: Result<(), LockError>,
}

impl SlowChecks {
    /// Runs `check` to completion in the background. If it exceeds [`CHECK_WITHIN`], returns a recent check's
    /// result, or an error if there is none.
    async fn run(
        &self,
        check: impl Future<Output = Result<(), LockError>> + Send + 'static,
    ) -> Result<(), LockError> {
        let last = self.last.clone();
        let task = tokio::spawn(async move {
            let result = check.await;
            *last.lock() = Some(EndedCheck { at: tokio::time::Instant::now(), result });
        });
        _ = timeout(CHECK_WITHIN, task).await;
        match &*self.last.lock() {
            Some(last) if last.at.elapsed() < SLOW_RESULT_VALID => last.result.clone(),
            _ => {
                Err(LockError::Unavailable { detail: "the readiness check is still in progress".to_owned() })
            }
        }
    }
}

fn guard_error(error: LockError) -> GuardError {
    match error {
        LockError::Held | LockError::WaitTimeout => GuardError::WaitTimeout,
        LockError::Invalid { ref slug, .. } if slug == "unauthorized" => GuardError::LockRefused,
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
        let late = async |result| {
            sleep(CHECK_WITHIN * 3 / 2).await;
            result
        };
        let is_unknown = |result| matches!(result, Err(LockError::Unavailable { .. }));
        assert!(is_unknown(checks.run(late(Err(LockError::SessionLost))).await));
        assert_eq!(checks.run(late(Ok(()))).await, Err(LockError::SessionLost));
        assert_eq!(checks.run(late(Ok(()))).await, Ok(()));
        sleep(SLOW_RESULT_VALID).await;
        assert!(is_unknown(checks.run(late(Ok(()))).await));
    }
}
