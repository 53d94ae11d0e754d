//! `/readyz`: says whether a service can do its work.
//!
//! `/healthz` only says that the process runs. The difference decides what an operator does: a service whose
//! database is down must not be restarted for it, but should receive no requests.
//!
//! A service stays ready if it cannot reach one that it calls, because it can still serve reads and finish
//! purchases later. But it adds a `cannot_reach` field, so that the front door does not report the shop as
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
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::{sync::oneshot, time::timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{Peer, serving::problem::Problem, starting::shutdown};

/// How long one check may take; a slower dependency counts as not ready.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The total time limit for a check that continues in the background.
const LATE_CHECK_MAX: Duration = Duration::from_secs(30);
const TOO_LATE: &str = "the check timed out";
/// The reason given by an instance that is shutting down. Callers match on this text.
pub(crate) const STOPPING: &str = "it is stopping";

/// The fields that callers read from a health response, besides its checks.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ReadinessDetails {
    pub(crate) service: Option<String>,
    pub(crate) cannot_reach: Option<String>,
}

/// The dependencies of a service.
#[derive(Clone, Default)]
pub(crate) struct Checks {
    required: Vec<Check>,
    /// The services that this one calls.
    pub(crate) peers: Vec<Peer>,
    /// Whether the problem's `detail` has the reasons of the failed checks, instead of their names.
    pub(crate) shows_reasons: bool,
}

#[derive(Clone)]
struct Check {
    name: &'static str,
    run: Arc<dyn Fn() -> BoxFuture<'static, Result<(), String>> + Send + Sync>,
    /// The one run that may outlast its request.
    background_run: Arc<Mutex<Option<AbortOnDropHandle<()>>>>,
}

impl Check {
    /// Runs the check. If no earlier run is in progress, this one continues when the result is dropped.
    ///
    /// A new connection to a distant database can take longer than a request waits. If each run ended with
    /// its request, that connection would never be established. This way, the next run finds it open.
    fn start(&self) -> BoxFuture<'static, Result<(), String>> {
        let checking = (self.run)();
        let mut background_run = self.background_run.lock();
        if background_run.as_ref().is_some_and(|run| !run.is_finished()) {
            return checking;
        }
        let (report, result) = oneshot::channel();
        *background_run = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            _ = timeout(LATE_CHECK_MAX, async { report.send(checking.await) }).await;
        })));
        Box::pin(async { result.await.unwrap_or_else(|_| Err(TOO_LATE.to_owned())) })
    }
}

impl Checks {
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
        let reached = join_all(self.peers.iter().map(Peer::reach));
        let results = join_all(self.required.iter().map(|check| async move {
            let started = Instant::now();
            let result = timeout(CHECK_TIMEOUT, check.start()).await;
            (check.name, result.unwrap_or_else(|_| Err(TOO_LATE.to_owned())), started.elapsed())
        }));
        let (results, reached) = tokio::join!(results, reached);
        let mut checks = Map::new();
        let mut failed = Vec::new();
        for (name, result, took) in results {
            let mut view = json!({ "ok": result.is_ok(), "took_ms": took.as_millis() as u64 });
            if let Err(why) = result {
                failed.push(if self.shows_reasons { why.clone() } else { name.to_owned() });
                view["detail"] = Value::from(why);
            }
            checks.insert(name.to_owned(), view);
        }
        if shutdown::is_announced() {
            failed.push(STOPPING.to_owned());
        }
        if failed.is_empty() {
            let mut ready = json!({ "status": "ready", "service": service, "checks": checks });
            if let Some(why) = reached.into_iter().find_map(Result::err) {
                ready["cannot_reach"] = why.into();
            }
            return Json(ready).into_response();
        }
        Problem::busy("not-ready", Duration::from_secs(1))
            .detail(format!("not ready: {}", failed.join(", ")))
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
        assert_eq!(statuses, [503, 503, 503, 200]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_dependency_keeps_one_run_at_most_and_none_after_the_service_has_ended() {
        let (mut checks, dependency) = (Checks::default(), Arc::new(()));
        checks.add("database", dependency.clone(), |in_use| async move {
            let _in_use = in_use;
            std::future::pending::<Result<(), String>>().await
        });
        for _ in 0..5 {
            checks.run("demo").await;
        }
        assert_eq!(Arc::strong_count(&dependency), 3, "the test, the check and one run");
        drop(checks);
        tokio::task::yield_now().await;
        assert_eq!(Arc::strong_count(&dependency), 1);
    }
}
