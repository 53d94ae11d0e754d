//! `/readyz`: says whether a service can do its work.
//!
//! `/healthz` only says that the process runs. The difference decides what an operator does: a service whose database is
//! down must not be restarted for it, but should receive no requests.
//!
//! A service stays ready if it cannot reach one that it calls, because it can still answer reads and
//! finish purchases later. But it adds a remark, so that the front door does not call the shop ready.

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
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::{Peer, problem::Problem, shutdown};

/// How long one check may take; a slower dependency counts as not ready.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The reason of an instance that has announced its stop. Its callers read this text.
pub(crate) const STOPPING: &str = "it is stopping";

/// What the answer of a ready instance says besides. Releases before 0.6 say neither.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Remarks {
    pub(crate) service: Option<String>,
    pub(crate) cannot_reach: Option<String>,
}

/// The dependencies of a service.
#[derive(Clone, Default)]
pub(crate) struct Checks {
    required: Vec<Check>,
    /// The services that this one calls.
    pub(crate) peers: Vec<Peer>,
}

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
        self.required.push(Check { name, run: Arc::new(run) });
    }

    /// Runs all checks at the same time. Responds 200, or 503 with the failed ones.
    pub(crate) async fn run(&self, service: &str) -> Response {
        let reached = join_all(self.peers.iter().map(Peer::reach));
        let results = join_all(self.required.iter().map(|check| async move {
            let started = Instant::now();
            let result = tokio::time::timeout(CHECK_TIMEOUT, (check.run)()).await;
            (check.name, result.unwrap_or_else(|_| Err("no answer in time".to_owned())), started.elapsed())
        }));
        let (results, reached) = tokio::join!(results, reached);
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
            let mut ready = json!({ "status": "ready", "service": service, "checks": checks });
            if let Some(why) = reached.into_iter().find_map(Result::err) {
                ready["cannot_reach"] = why.into();
            }
            return Json(ready).into_response();
        }
        Problem::busy("not-ready", Duration::from_secs(1))
            .detail(format!("not ready: {}", failed.join(", ")))
            .with("checks", checks)
            .into_response()
    }
}

impl fmt::Debug for Checks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.required.iter().map(|check| check.name)).finish()
    }
}
