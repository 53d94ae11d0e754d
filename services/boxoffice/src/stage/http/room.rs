//! `GET /v1/room`: shows the room to the phones.

use axum::Json;
use axum::extract::State;
use service_kit::Problem;

use crate::stage::domain::tally::RoomView;
use crate::stage::state::Stage;

/// Show the sale for the phones, with the seats that were sold more than once.
#[utoipa::path(
    get, path = "/v1/room", tag = "page", operation_id = "show_room",
    responses((status = 200, body = RoomView, description = "A reading that ended at most half a second ago"))
)]
pub(super) async fn show(State(stage): State<Stage>) -> Result<Json<RoomView>, Problem> {
    stage.room.view(&stage.app, &stage.cleared_at).await.map(Json)
}
