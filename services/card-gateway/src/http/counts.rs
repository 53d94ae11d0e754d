//! Reports the references (payment ids) that were charged more than once, for the box office's metrics.

use axum::Json;
use axum::extract::State;
use service_core::problem::Problem;
use ticketing_types::PaymentId;

use super::AppState;
use super::error::database_error;

/// List the references that have several authorizations, or several captures.
#[utoipa::path(
    get,
    path = "/v1/counts/repeated",
    tag = "gateway",
    responses((status = 200, body = Vec<PaymentId>))
)]
pub(super) async fn repeated(State(state): State<AppState>) -> Result<Json<Vec<PaymentId>>, Problem> {
    let references = state.ledger.store.repeated_references().await.map_err(database_error)?;
    Ok(Json(references))
}
