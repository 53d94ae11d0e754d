//! `GET /v1/room`: shows the *room*, the event whose tickets a talk's audience buys on its phones.

use axum::Json;
use axum::extract::State;
use service_core::problem::Problem;

use crate::stage::domain::tally::RoomView;
use crate::stage::state::Stage;

/// Get the audience's sale, including seats sold more than once.
///
/// A room is an event with the id `room-<strategy>-<word>`. It lets buyers without the presenter's token use
/// a strategy that oversells. A purchase without `Lock-Strategy` gets that strategy if its cart has only
/// rooms that name it. The money is then protected by `raft` if the strategy uses the lock cluster, and
/// otherwise by `unique`.
///
/// The data is read at most twice per second. Seats are compared in rooms with up to 2,000 tickets, and only
/// until a cancelled seat has returned.
#[utoipa::path(
    get, path = "/v1/room", tag = "page", operation_id = "show_room",
    responses((status = 200, body = RoomView, description = "A snapshot, cached for up to half a second"))
)]
pub(super) async fn show(State(stage): State<Stage>) -> Result<Json<RoomView>, Problem> {
    stage.room.view(&stage.cleared_at).await.map(Json)
}
