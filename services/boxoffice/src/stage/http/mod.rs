//! The routes of the stage.

mod clear;
mod lab;
mod room;
mod rounds;
mod scene;
mod stream;

use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::stage::state::Stage;

/// Returns the routes of the stage, and their description.
pub(crate) fn routes() -> OpenApiRouter<Stage> {
    OpenApiRouter::new()
        .routes(routes!(rounds::start, rounds::list))
        .routes(routes!(rounds::show))
        .routes(routes!(lab::show))
        .routes(routes!(room::show))
        .routes(routes!(clear::clear))
        .routes(routes!(scene::show, scene::start))
        .routes(routes!(scene::act))
        .routes(routes!(scene::vote))
        .routes(routes!(stream::stream))
}
