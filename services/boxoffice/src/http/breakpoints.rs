//! Sets breakpoints for a presenter's purchase, by forwarding them to all instances of one service.
//!
//! A breakpoint pauses a request inside a critical section. The web page's step-by-step demo sets its own.
//! This route lets `loadtest compare` pause a lock holder without starting that demo.

use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use futures::future::join_all;
use service_kit::breakpoints::BreakpointSettings;
use service_kit::{ApiPath, Problem};
use ticketing_types::ProblemKind;
use ticketing_types::stepping::Step;

use crate::state::AppState;
use crate::upstream;

/// Much shorter than the 15 seconds after which breakpoints expire.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(2);

/// Set a purchase's breakpoints.
///
/// Set them first, then send the purchase with the header `Breakpoints: <name>`. They expire after 15
/// seconds, so repeat this request to keep the purchase waiting, or send `{}` to release it. Requires fault
/// injection to be enabled.
///
/// While inventory has breakpoints, a cart with several events waits at most 250 ms for its locks, and then
/// gets 503 `lock-wait-timeout`. Otherwise a stopped purchase could block the buyers of other events.
#[utoipa::path(
    put, path = "/v1/breakpoints/{name}", tag = "faults", operation_id = "set_breakpoints",
    params((
        "name" = String,
        Path,
        example = "inventory.ana",
        description = "A service, a dot, and a name of your choice"
    )),
    request_body(content = BreakpointSettings, example = json!({"wait_at": ["read"], "pause": true})),
    responses(
        (
            status = 200,
            body = Option<Step>,
            description = "The last step that the waiting purchase finished, or null"
        ),
        (status = 403, description = "`faults-disabled`"),
        (status = 404, description = "`not-found`: the name does not begin with a service"),
    )
)]
pub(super) async fn set(
    State(state): State<AppState>,
    ApiPath(name): ApiPath<String>,
    request: Request,
) -> Result<Json<Option<Step>>, Problem> {
    let service = name.split_once('.').and_then(|(service, _)| state.upstream(service));
    let Some(service) = service else {
        return Err(Problem::not_found(
            "a breakpoint name must begin with a service and a dot, as in inventory.ana",
        ));
    };

    let request = upstream::to_outgoing(request).await?;
    let instances = service.backends();
    let calls = instances.iter().map(|instance| instance.send(&request, INSTANCE_TIMEOUT));
    let mut steps = Vec::new();
    // Unreachable instances are skipped, because they get no purchase either.
    for response in join_all(calls).await.into_iter().flatten() {
        if !response.status().is_success() {
            return Err(Problem::decode(response.status(), response.headers(), response.body()));
        }
        let step: Option<Step> = serde_json::from_slice(response.body()).unwrap_or(None);
        steps.push(step);
    }

    if steps.is_empty() {
        let detail = format!("no instance of {} responded; retry the request", service.name);
        return Err(ProblemKind::InstancesUnavailable
            .problem()
            .retry_after(Duration::from_secs(1))
            .detail(detail));
    }
    // Only the instance at which the purchase waits reports a step.
    Ok(Json(steps.into_iter().flatten().next()))
}
