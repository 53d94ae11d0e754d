//! Serves the API documentation: Swagger UI, the services' OpenAPI documents, and an explanation of each
//! error. Swagger UI is built into this program, so it works without internet access.

use axum::Router;
use axum::extract::State;
use axum::http::header;
use axum::response::Response;
use axum::routing::get;
use service_core::problem::Problem;
use service_kit::extract::ApiPath;
use service_kit::outgoing::Outgoing;
use utoipa_swagger_ui::{Config, SwaggerUi, Url};

use super::page::JAVASCRIPT_MEDIA_TYPE;
use crate::domain::problems::explain;
use crate::state::AppState;

/// Swagger UI: `/docs/` to try the box office, and `/docs/services/` to read about the services behind it.
pub(super) fn pages<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let services_config = Config::new([
        Url::new("checkout", "/openapi/checkout.json"),
        Url::new("inventory", "/openapi/inventory.json"),
        Url::new("billing", "/openapi/billing.json"),
        Url::new("lock cluster", "/openapi/lock-cluster.json"),
        Url::new("payment gateway", "/openapi/gateway.json"),
    ])
    // Hide the "Execute" button, because a browser cannot call the ports of these services.
    .supported_submit_methods(Vec::<String>::new())
    // Collapse the list of schemas.
    .default_models_expand_depth(0)
    // The default validator is a server on the internet.
    .validator_url("none");

    let initializer_script = async || ([(header::CONTENT_TYPE, JAVASCRIPT_MEDIA_TYPE)], page::DOCS_SCRIPT);
    Router::new()
        .merge(SwaggerUi::new("/docs"))
        .route("/docs/swagger-initializer.js", get(initializer_script))
        .merge(SwaggerUi::new("/docs/services").config(services_config))
}

/// Explain an error type.
#[utoipa::path(
    get, path = "/problems/{name}", tag = "service", operation_id = "explain_problem",
    params(("name" = String, Path, example = "sold-out", description = "The last segment of the error's \
        `type`")),
    responses(
        (status = 200, body = String, description = "What it means, and what to do"),
        (status = 404, description = "`not-found`"),
    )
)]
pub(super) async fn problem(ApiPath(name): ApiPath<String>) -> Result<String, Problem> {
    explain(&name).ok_or_else(|| Problem::not_found(format!("no error has the name {name:?}")))
}

/// Get an internal service's OpenAPI document.
#[utoipa::path(
    get, path = "/openapi/{document}", tag = "service",
    params(("document" = String, Path, example = "checkout.json")),
    responses(
        (status = 200, body = Object, description = "An OpenAPI document"),
        (status = 404, description = "`not-found`"),
    )
)]
pub(super) async fn openapi_of(
    State(state): State<AppState>,
    ApiPath(document): ApiPath<String>,
) -> Result<Response, Problem> {
    let upstream = document.strip_suffix(".json").and_then(|name| state.upstream(name));
    let Some(upstream) = upstream else {
        return Err(Problem::not_found(format!("there is no OpenAPI document {document}")));
    };
    upstream.send_idempotent(&Outgoing::get("/openapi.json")).await
}
