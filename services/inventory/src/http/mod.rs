//! Inventory's HTTP routes.

mod counts;
#[cfg(test)]
mod documented;
mod error;
mod events;
mod holds;
mod section;

use std::sync::Arc;

use ticketing_types::Strategy;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::domain::Inventory;

/// What the handlers share.
#[derive(Debug, Clone)]
pub(crate) struct AppState {
    /// Each layer of the router clones the state for each request.
    pub(crate) inventory: Arc<Inventory>,
    /// For requests that name no strategy.
    pub(crate) default_strategy: Strategy,
}

#[derive(OpenApi)]
#[openapi(info(
    title = "inventory",
    description = "Manages events, stock, holds and tickets. The `Lock-Strategy` header selects the \
        critical section's protection, and `Fault` injects a failure."
))]
struct ApiDoc;

/// Returns the routes with their OpenAPI description.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(events::create, events::list))
        .routes(routes!(events::show))
        .routes(routes!(holds::place, holds::release))
        .routes(routes!(holds::confirm))
        .routes(routes!(holds::cancel))
        .routes(routes!(events::records))
        .routes(routes!(events::audit_ids))
        .routes(routes!(counts::seats))
        .routes(routes!(section::row))
        .routes(routes!(section::strategies))
}
