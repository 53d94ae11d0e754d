//! `/readyz`: says whether a service can do its work.
//!
//! `/healthz` only says that the process runs. The difference decides what an operator does: a service whose database is
//! down must not be restarted for it, but should receive no requests.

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
use serde_json::{Map, Value, json};

use crate::{problem::Problem, shutdown};

/// How long one check may take; a slower dependency counts as not ready.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The reason of an instance that has announced its stop. Its callers read this text.
pub(crate) const STOPPING: &str = "it is stopping";

/// The dependencies of a service.
#[derive(Clone, Default)]
pub(crate) struct Checks(Vec<Check>);

#[derive(Clone)]
struct Check {
    name: &'static str,
    run: Arc<dyn Fn() -> BoxFuture<'static, Result<(), String>> + Send + Sync>,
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
        self.0.push(Check { name, run: Arc::new(run) });
    }

    /// Runs all checks at the same time. Responds 200, or 503 with the failed ones.
    pub(crate) async fn run(&self) -> Response {
        let results = join_all(self.0.iter().map(|check| async move {
            let started = Instant::now();
            let result = tokio::time::timeout(CHECK_TIMEOUT, (check.run)()).await;
            (check.name, result.unwrap_or_else(|_| Err("no answer in time".to_owned())), started.elapsed())
        }))
        .await;
        let (mut checks, mut failed) = (Map::new(), Vec::new());
        for (name, result, took) in results {
            let mut view = json!({ "ok": result.is_ok(), "took_ms": took.as_millis() as u64 });
            if let Err(why) = result {
                view["detail"] = Value::from(why);
                failed.push(name);
            }
            checks.insert(name.to_owned(), view);
        }
        if shutdown::is_announced() {
            failed.push(STOPPING);
        }
        if failed.is_empty() {
            return Json(json!({ "status": "ready", "checks": checks })).into_response();
        }
        Problem::busy("not-ready", Duration::from_secs(1))
            .detail(format!("not ready: {}", failed.join(", ")))
            .with("checks", checks)
            .into_response()
    }
}

impl fmt::Debug for Checks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|check| check.name)).finish()
    }
}
