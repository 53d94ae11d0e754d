//! `/readyz`: says whether a service can do its work.
//!
//! `/healthz` only says that the process runs. The difference decides what an operator does: a service whose
//! database is down must not be restarted for it, but should receive no requests.
//!
//! A service stays ready if it cannot reach one that it calls, because it can still serve reads and finish
//! purchases later. But it adds a `cannot_reach` field, so that the box office does not report the shop as
//! ready.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Json,
    response::{IntoResponse, Response},
};
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use service_core::problem::Problem;
use tokio::{sync::oneshot, time::timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::calling::peer::Peer;
use crate::calling::readiness::{CHECK_TIMEOUT, STOPPING};
use crate::starting::shutdown;

/// The total time limit for a check that continues in the background.
const BACKGROUND_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
const TIMED_OUT: &str = "the check timed out";

/// The dependencies of a service.
#[derive(Clone, Default)]
pub(crate) struct Checks {
    /// The checks that must pass for the service to be ready.
    required: Vec<Check>,
    /// The services that this one calls.
    pub(crate) peers: Vec<Peer>,
    /// Whether the problem's `detail` has the reasons of the failed checks, instead of their names.
    pub(crate) shows_reasons: bool,
}

/// The check of one dependency, such as the database.
#[derive(Clone)]
struct Check {
    name: &'static str,
    run: Arc<dyn Fn() -> BoxFuture<'static, Result<(), String>> + Send + Sync>,
    /// The one run that may outlast its request.
    background_run: Arc<Mutex<Option<AbortOnDropHandle<()>>>>,
}

/// The outcome of one run of a [`Check`].
struct CheckOutcome {
    name: &'static str,
    result: Result<(), String>,
    elapsed: Duration,
}

impl Check {
    /// Runs the check, and waits for at most [`CHECK_TIMEOUT`].
    async fn run_with_timeout(&self) -> CheckOutcome {
        let started = Instant::now();
        let result = timeout(CHECK_TIMEOUT, self.start()).await.unwrap_or_else(|_| Err(TIMED_OUT.to_owned()));
        CheckOutcome { name: self.name, result, elapsed: started.elapsed() }
    }

    /// Runs the check in a background task that outlives the returned future. If such a task is still
    /// running, the check runs inside the future instead.
    ///
    /// A new connection to a distant database can take longer than a request waits. If each run ended with
    /// its request, that connection would never be established. This way, the next run finds it open.
    fn start(&self) -> BoxFuture<'static, Result<(), String>> {
        let checking = (self.run)();
        let mut background_run = self.background_run.lock();
        if background_run.as_ref().is_some_and(|run| !run.is_finished()) {
            return checking;
        }

        let (result_tx, result_rx) = oneshot::channel();
        let task = tokio::spawn(async move {
            _ = timeout(BACKGROUND_CHECK_TIMEOUT, async { result_tx.send(checking.await) }).await;
        });
        *background_run = Some(AbortOnDropHandle::new(task));
        Box::pin(async { result_rx.await.unwrap_or_else(|_| Err(TIMED_OUT.to_owned())) })
    }
}

impl Checks {
    /// Adds a required check. Each run gets a clone of `dependency`.
    pub(crate) fn add<S, F, Fut, E>(&mut self, name: &'static str, dependency: S, check: F)
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(S) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), E>> + Send + 'static,
        E: fmt::Display,
    {
        let run = move || -> BoxFuture<'static, Result<(), String>> {
            let checking = check(dependency.clone());
            Box::pin(async move { checking.await.map_err(|error| error.to_string()) })
        };
        self.required.push(Check { name, run: Arc::new(run), background_run: Arc::default() });
    }

    /// Runs all checks at the same time. Responds 200, or 503 with the failed ones.
    pub(crate) async fn run(&self, service: &str) -> Response {
        let pings = join_all(self.peers.iter().map(Peer::ping));
        let outcomes = join_all(self.required.iter().map(Check::run_with_timeout));
        let (outcomes, pings) = tokio::join!(outcomes, pings);

        let mut checks = Map::new();
        let mut failures = Vec::new();
        for CheckOutcome { name, result, elapsed } in outcomes {
            let mut view = json!({ "ok": result.is_ok(), "took_ms": elapsed.as_millis() as u64 });
            if let Err(reason) = result {
                failures.push(if self.shows_reasons { reason.clone() } else { name.to_owned() });
                view["detail"] = Value::from(reason);
            }
            checks.insert(name.to_owned(), view);
        }
        if shutdown::is_announced() {
            failures.push(STOPPING.to_owned());
        }

        if failures.is_empty() {
            let mut ready = json!({ "status": "ready", "service": service, "checks": checks });
            if let Some(reason) = pings.into_iter().find_map(Result::err) {
                ready["cannot_reach"] = reason.into();
            }
            return Json(ready).into_response();
        }
        Problem::busy("not-ready", Duration::from_secs(1))
            .detail(format!("not ready: {}", failures.join(", ")))
            .with("service", service)
            .with("checks", checks)
            .into_response()
    }
}

impl fmt::Debug for Checks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.required.iter().map(|check| check.name)).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_takes_longer_than_a_check_is_completed() {
        let mut checks = Checks::default();
        checks.add("database", Arc::new(AtomicBool::new(false)), |is_connected| async move {
            if !is_connected.load(Relaxed) {
                tokio::time::sleep(CHECK_TIMEOUT * 5 / 2).await;
                is_connected.store(true, Relaxed);
            }
            Ok::<_, String>(())
        });

        let mut statuses = Vec::new();
        for _ in 0..4 {
            statuses.push(checks.run("demo").await.status().as_u16());
        }
        // The first run connects after 2.5 timeouts. The third request has begun by then, so it still fails.
        assert_eq!(statuses, [503, 503, 503, 200]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_dependency_keeps_one_run_at_most_and_none_after_the_service_has_ended() {
        let mut checks = Checks::default();
        let dependency = Arc::new(());
        checks.add("database", dependency.clone(), |in_use| async move {
            let _in_use = in_use;
            std::future::pending::<Result<(), String>>().await
        });

        for _ in 0..5 {
            checks.run("demo").await;
        }
        assert_eq!(
            Arc::strong_count(&dependency),
            3,
            "only the test, the check and one run hold the dependency"
        );

        drop(checks);
        tokio::task::yield_now().await;
        assert_eq!(Arc::strong_count(&dependency), 1);
    }
}
