//! Checkout's HTTP routes.

mod audit;
mod counts;
#[cfg(test)]
mod documented;
mod order;
mod purchases;
mod response;
mod section;

use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::domain::Checkout;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "checkout",
        description = "Runs each purchase as a saga: hold the seats, authorize the payment, confirm the \
            hold, capture the payment. Once started, a purchase is completed or compensated, even if its \
            client disconnects."
    ),
    components(schemas(Strategy, ChargeStrategy, PaymentKey))
)]
struct ApiDoc;

/// Returns the routes with their OpenAPI description.
pub(crate) fn routes() -> OpenApiRouter<Checkout> {
    OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(purchases::buy, purchases::list))
        .routes(routes!(purchases::get))
        .routes(routes!(purchases::cancel))
        .routes(routes!(audit::records))
        .routes(routes!(audit::audit_ids))
        .routes(routes!(counts::pending))
        .routes(routes!(counts::repeated))
        .routes(routes!(counts::terms))
        .routes(routes!(section::row))
}
