//! The routes that inject faults and set breakpoints.

use axum::extract::State;
use axum::routing::{get, put};
use axum::{Json, Router};
use http::StatusCode;
use service_core::breakpoints::BreakpointSettings;
use service_core::faults::{Faults, FaultsView, Rule};
use service_core::problem::Problem;

use crate::serving::extract::{ApiJson, ApiPath};

/// `/v1/faults`, `/v1/faults/{point}` and `/v1/breakpoints/{name}`.
pub(crate) fn routes(faults: &Faults) -> Router {
    Router::new()
        .route("/v1/faults", get(list))
        .route("/v1/faults/{*point}", put(arm).delete(disarm))
        .route("/v1/breakpoints/{name}", put(set_breakpoints))
        .with_state(faults.clone())
}

/// `GET /v1/faults`
async fn list(State(faults): State<Faults>) -> Result<Json<FaultsView>, Problem> {
    faults.ensure_enabled()?;
    Ok(Json(faults.view()))
}

/// `PUT /v1/faults/{point}`
async fn arm(
    State(faults): State<Faults>,
    ApiPath(point): ApiPath<String>,
    rule: Result<ApiJson<Rule>, Problem>,
) -> Result<Json<FaultsView>, Problem> {
    // "Faults are disabled" takes precedence over an invalid body.
    faults.ensure_enabled()?;
    let ApiJson(rule) = rule?;
    faults.arm(&point, rule)?;
    Ok(Json(faults.view()))
}

/// `DELETE /v1/faults/{point}`
async fn disarm(
    State(faults): State<Faults>,
    ApiPath(point): ApiPath<String>,
) -> Result<StatusCode, Problem> {
    faults.set(&point, None)?;
    Ok(StatusCode::NO_CONTENT)
}

/// `PUT /v1/breakpoints/{name}`
async fn set_breakpoints(
    State(faults): State<Faults>,
    ApiPath(name): ApiPath<String>,
    ApiJson(settings): ApiJson<BreakpointSettings>,
) -> Result<Json<Option<serde_json::Value>>, Problem> {
    faults.set_breakpoints(name, settings).map(Json)
}
