//! The HTTP routes of the stage, the box office's support for talks and workshops.

mod audience;
mod clear;
mod lab;
mod room;
mod rounds;
mod scene;
mod stream;

use std::net::{Ipv4Addr, SocketAddr};

use axum::Extension;
use service_kit::server::Remote;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::stage::state::Stage;

/// Returns the stage's routes, with their OpenAPI description.
pub(crate) fn routes() -> OpenApiRouter<Stage> {
    OpenApiRouter::new()
        .routes(routes!(rounds::start, rounds::list))
        .routes(routes!(rounds::show))
        .routes(routes!(rounds::experiments))
        .routes(routes!(lab::show))
        .routes(routes!(room::show))
        .routes(routes!(clear::clear))
        .routes(routes!(scene::show, scene::start))
        .routes(routes!(scene::act))
        .routes(routes!(scene::vote))
        .routes(routes!(audience::show))
        .routes(routes!(audience::ask))
        .routes(routes!(audience::answer))
        .routes(routes!(stream::stream))
}

/// Returns the client's address, or a placeholder for an in-process call.
fn client_addr(remote: Option<Extension<Remote>>) -> SocketAddr {
    match remote {
        Some(Extension(Remote(addr))) => addr,
        None => (Ipv4Addr::LOCALHOST, 0).into(),
    }
}
