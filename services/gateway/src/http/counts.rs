//! The handler that supplies the front door's metrics.

use axum::Json;
use axum::extract::State;
use service_kit::Problem;
use ticketing_types::PaymentId;

use super::AppState;

/// List the references that have several authorizations, or several captures.
#[utoipa::path(
    get,
    path = "/v1/counts/repeated",
    tag = "gateway",
    responses((status = 200, body = Vec<PaymentId>))
)]
pub(super) async fn repeated(State(state): State<AppState>) -> Result<Json<Vec<PaymentId>>, Problem> {
    state.ledger.store.repeated_references().await.map(Json).map_err(|error| service_db::problem(&error))
}
