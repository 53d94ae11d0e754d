//! Fault injection for all services: a fault point is armed on every instance that has it.
//!
//! A *fault point* is a named hook in a service's code. *Arming* it sets a rule, such as a delay, for the
//! requests that reach it. A fault may have an [`Owner`]: the browser tab that armed it. It is then disarmed
//! when that tab closes.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::response::Response;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use service_core::faults::Rule;
use service_core::problem::Problem;
use service_kit::extract::{ApiPath, ApiQuery};
use service_kit::outgoing::Outgoing;
use ticketing_types::ProblemKind;
use ticketing_types::id::shorten_uuids;
use utoipa::ToSchema;

use crate::stage::{ForPage, Owner, Stage};
use crate::state::AppState;
use crate::upstream::{self, Backend, Upstream};

const INSTANCE_TIMEOUT: Duration = Duration::from_secs(5);

/// A fault point, aggregated over all instances that have it.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub(super) struct PointView {
    /// `<service>.<place>`.
    point: String,
    /// The active fault, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    rule: Option<serde_json::Value>,
    /// How often it was reached.
    hits: u64,
    /// How often a fault was injected there.
    fired: u64,
    /// How many instances have the point.
    instances: u64,
    /// How many instances have an active fault there.
    armed: u64,
}

impl PointView {
    /// Adds one instance's view of this point to the totals. The first rule is kept.
    fn merge(&mut self, other: Self) {
        self.point = other.point;
        self.hits += other.hits;
        self.fired += other.fired;
        self.instances += 1;
        if let Some(rule) = other.rule {
            self.armed += 1;
            self.rule.get_or_insert(rule);
        }
    }
}

/// The fault points of all services.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub(super) struct FaultsView {
    /// Whether any process allows faults.
    enabled: bool,
    /// All points, by name.
    points: Vec<PointView>,
    /// Instances that did not respond.
    #[serde(default)]
    unreachable: Vec<String>,
}

/// List the fault points.
#[utoipa::path(
    get, path = "/v1/faults", tag = "faults", operation_id = "list_faults",
    responses((status = 200, body = FaultsView, description = "The points of all instances"))
)]
pub(super) async fn list(State(state): State<AppState>) -> Json<FaultsView> {
    let instances: Vec<_> = state.upstreams().flat_map(Upstream::backends).collect();
    let views = join_all(instances.iter().map(|instance| read_faults(instance))).await;

    let mut combined = FaultsView::default();
    let mut points: BTreeMap<String, PointView> = BTreeMap::new();
    for (instance, view) in instances.iter().zip(views) {
        let Some(view) = view else {
            combined.unreachable.push(instance.url().to_owned());
            continue;
        };
        combined.enabled |= view.enabled;
        for mut point in view.points {
            if let Some(scope) = point.rule.as_mut().and_then(|rule| rule.get_mut("scope")) {
                // This list is public, and the scope may be a purchase's id, which is enough to cancel it.
                *scope = shorten_uuids(scope.as_str().unwrap_or_default()).into();
            }
            points.entry(point.point.clone()).or_default().merge(point);
        }
    }
    combined.points = points.into_values().collect();
    Json(combined)
}

/// Reads one instance's fault points. Returns `None` if it sends no valid response.
async fn read_faults(instance: &Backend) -> Option<FaultsView> {
    let response = instance.send(&Outgoing::get("/v1/faults"), INSTANCE_TIMEOUT).await.ok()?;
    serde_json::from_slice(response.body()).ok()
}

/// Inject a fault.
///
/// Arms the fault point on every instance that has it.
#[utoipa::path(
    put, path = "/v1/faults/{*point}", tag = "faults",
    params(
        (
            "point" = String,
            Path,
            example = "inventory.critical-section",
            description = "From `GET /v1/faults`"
        ),
        ForPage
    ),
    request_body(content = Rule, example = json!({"effect": "delay=500ms", "scope": "example-gala"})),
    responses(
        (status = 200, body = FaultsView, description = "Armed. Lists one instance's fault points"),
        (status = 403, description = "`faults-disabled`"),
        (status = 404, description = "`unknown-fault-point`"),
    )
)]
pub(super) async fn arm(
    state: State<AppState>,
    stage: State<Stage>,
    point: ApiPath<String>,
    ApiQuery(page): ApiQuery<ForPage>,
    request: Request,
) -> Result<Response, Problem> {
    send_to_all(state, stage, point, page.owner(), request).await
}

/// Remove a fault.
///
/// Disarms the fault point on every instance that has it.
#[utoipa::path(
    delete, path = "/v1/faults/{*point}", tag = "faults",
    params((
        "point" = String,
        Path,
        example = "inventory.critical-section",
        description = "From `GET /v1/faults`"
    )),
    responses(
        (status = 204, description = "Disarmed"),
        (status = 403, description = "`faults-disabled`"),
        (status = 404, description = "`unknown-fault-point`"),
    )
)]
pub(super) async fn disarm(
    state: State<AppState>,
    stage: State<Stage>,
    point: ApiPath<String>,
    request: Request,
) -> Result<Response, Problem> {
    send_to_all(state, stage, point, None, request).await
}

/// Sends the request to every instance of the service that owns the fault point. Returns the first rejection,
/// if any. Otherwise, if instances did not respond, returns 503 with their URLs.
async fn send_to_all(
    State(state): State<AppState>,
    State(stage): State<Stage>,
    ApiPath(point): ApiPath<String>,
    owner: Option<Owner>,
    request: Request,
) -> Result<Response, Problem> {
    let Some(upstream) = state.upstream_of_fault(&point) else {
        return Err(unknown_point(&state, &point));
    };
    let request = upstream::to_outgoing(request).await?;

    let mut owners = stage.fault_owners().await;
    // Record the owner first. If the tab closes during the calls, this handler is dropped, and the instances
    // that already have the rule must still be disarmed.
    let has_owner = owner.is_some();
    let previous_owner = owner.and_then(|owner| owners.insert(point.clone(), owner));

    let instances = upstream.backends();
    let calls = instances
        .iter()
        .map(async |instance| (instance.url(), instance.send(&request, INSTANCE_TIMEOUT).await));
    let mut success = None;
    let mut unreachable = Vec::new();
    for (url, response) in join_all(calls).await {
        match response {
            Ok(response) if response.status().is_success() => success = Some(response),
            Ok(rejection) => {
                if has_owner {
                    // Undo the change of owner.
                    match previous_owner {
                        Some(owner) => owners.insert(point, owner),
                        None => owners.remove(&point),
                    };
                }
                return Ok(rejection.map(Body::from));
            }
            Err(_) => unreachable.push(url),
        }
    }

    if success.is_some() {
        if request.method == Method::DELETE && unreachable.is_empty() {
            state.log.fault_cleared(&point);
        } else if request.method == Method::DELETE {
            state.log.fault_partly_cleared(&point, unreachable.len());
        } else if let Ok(rule) = service_kit::extract::parse(&request.body) {
            state.log.fault_set(&point, &rule);
        }
    }

    // A request without an owner has replaced or removed the rule, so the previous owner no longer has it.
    if success.is_some() && !has_owner {
        owners.remove(&point);
    }
    if let Some(response) = success
        && unreachable.is_empty()
    {
        return Ok(response.map(Body::from));
    }

    let names = if instances.is_empty() { upstream.name.to_owned() } else { unreachable.join(", ") };
    Err(ProblemKind::InstancesUnavailable
        .problem()
        .retry_after(Duration::from_secs(1))
        .detail(format!("{names} did not respond; retry the request"))
        .with("unreachable", unreachable))
}

/// Returns the error for a fault point whose prefix is unknown.
fn unknown_point(state: &AppState, point: &str) -> Problem {
    // `raft` and `lock` are the prefixes of the lock cluster's points.
    let prefixes: Vec<_> =
        state.services.iter().map(|service| service.name).chain(["raft", "lock"]).collect();
    let detail =
        format!("unknown fault point {point:?}; expected <service>.<place>, as listed by GET /v1/faults");
    ProblemKind::UnknownFaultPoint.problem().detail(detail).with("known", prefixes)
}
