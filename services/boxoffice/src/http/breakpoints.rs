//! `PUT /v1/breakpoints/{name}`: lets `loadtest compare` and the labs pause a purchase.

use axum::Json;
use axum::extract::{Request, State};
use service_core::breakpoints::BreakpointSettings;
use service_core::problem::Problem;
use service_kit::extract;
use service_kit::extract::ApiPath;
use ticketing_types::stepping::{Report, Step};

use crate::state::AppState;
use crate::{breakpoints, upstream};

/// Set a purchase's breakpoints.
///
/// Set them first, then send the purchase with the header `Breakpoints: <name>`. They expire after 15
/// seconds, so repeat this request to keep the purchase waiting, or send `{}` to release it. Requires fault
/// injection to be enabled. The header `Instance-Index: 0` or `1` sends a purchase to that one of each
/// service's healthy instances.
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
) -> Result<Json<Option<Report>>, Problem> {
    let request = upstream::to_outgoing(request).await?;
    breakpoints::set(&state, &name, &request.target, &extract::parse(&request.body)?).await.map(Json)
}
