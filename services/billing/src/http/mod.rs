//! Billing's HTTP routes and handlers.
//!
//! Authorize, capture and void differ only in their [`Operation`], and share [`AppState::run`]. `error.rs`
//! turns errors into responses.

#[cfg(test)]
mod documented;
mod error;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath};
use ticketing_types::audit::StoredIds;
use ticketing_types::billing::{
    AuthorizePayment, BillingRecords, PaymentIds, PaymentView, RefundPayment, RefundView,
};
use ticketing_types::header::CHARGE_STRATEGY;
use ticketing_types::{CallContext, PaymentId, Strategy};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::domain::error::PaymentError;
use crate::domain::payment::{Operation, primary_row};
use crate::domain::payments::Executed;
use crate::domain::{Payments, Terms};

/// The most payment ids in a batch request.
const BATCH_SIZE_MAX: usize = 1000;

/// What the handlers share.
#[derive(Debug, Clone)]
pub(crate) struct AppState {
    pub(crate) payments: Payments,
    /// For requests that name no strategy.
    pub(crate) default_strategy: Strategy,
}

impl AppState {
    /// Executes an operation with the request's strategies, and builds the response.
    async fn run(
        self,
        context: CallContext,
        id: PaymentId,
        operation: Operation,
    ) -> Result<Response, Problem> {
        let strategy = context.strategy_or(self.default_strategy);
        let span = tracing::Span::current();
        span.record("payment.id", id.as_str());
        span.record("strategy", strategy.name());

        let payment_key = context.payment_key_or(strategy);
        let charge_strategy = self.payments.guards.charge_strategy(context.charge_strategy_or(strategy));
        let terms = Terms { context, charge_strategy, payment_key };

        let is_authorize = matches!(operation, Operation::Authorize(_));
        let (status, payment) = match self.payments.run(terms, id, operation).await? {
            Executed::Now(payment) if is_authorize => (StatusCode::CREATED, payment),
            Executed::Now(payment) | Executed::Before(payment) => (StatusCode::OK, payment),
        };

        // Report the strategy that was used, which can differ from the requested one.
        let headers = [(CHARGE_STRATEGY, charge_strategy.name())];
        Ok((status, headers, Json(payment.view())).into_response())
    }
}

#[derive(OpenApi)]
#[openapi(info(
    title = "billing",
    description = "Authorizes, captures, voids and refunds payments. With the default settings, every \
        operation is idempotent."
))]
struct ApiDoc;

/// Returns the routes with their OpenAPI description.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(authorize, get_payment))
        .routes(routes!(capture))
        .routes(routes!(capture_many))
        .routes(routes!(void))
        .routes(routes!(refund))
        .routes(routes!(audit_records))
        .routes(routes!(audit_ids))
}

/// Authorize a payment.
///
/// Reserves the amount on the card. The client-chosen id makes the request idempotent.
#[utoipa::path(
    put, path = "/v1/payments/{id}", tag = "billing", request_body = AuthorizePayment,
    params(
        ("id" = PaymentId, Path, description = "Chosen by the client"),
        (
            "Charge-Strategy" = Option<String>,
            Header,
            description = "The protection against double charges. The response header of the same name \
                reports the one used"
        ),
    ),
    responses(
        (status = 201, body = PaymentView, description = "Authorized"),
        (status = 200, body = PaymentView, description = "Already authorized"),
        (status = 400, description = "`invalid-request`, `unknown-strategy`"),
        (status = 402, description = "`payment-declined`: retries are declined too"),
        (status = 409, description = "`payment-voided`"),
        (status = 422, description = "`payment-mismatch`: this id was used with a different body"),
        (
            status = 503,
            description = "`payment-unknown`, `outcome-unknown`, `payment-in-progress`, `database-busy`, \
                `lock-unavailable`, `lock-wait-timeout`: retry with the same id"
        ),
    )
)]
async fn authorize(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<PaymentId>,
    context: CallContext,
    ApiJson(request): ApiJson<AuthorizePayment>,
) -> Result<Response, Problem> {
    state.run(context, id, Operation::Authorize(request)).await
}

/// Get a payment.
#[utoipa::path(
    get, path = "/v1/payments/{id}", tag = "billing",
    params(("id" = PaymentId, Path)),
    responses((status = 200, body = PaymentView), (status = 404, description = "`payment-not-found`"))
)]
async fn get_payment(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<PaymentId>,
) -> Result<Json<PaymentView>, Problem> {
    let rows = state.payments.store.find(&id).await.map_err(PaymentError::NothingDone)?;
    let payment = primary_row(&rows).ok_or(PaymentError::NotFound)?;
    Ok(Json(payment.view()))
}

/// Capture a payment.
///
/// A retry gets the same response, and captures nothing more.
#[utoipa::path(
    post, path = "/v1/payments/{id}/capture", tag = "billing",
    params(("id" = PaymentId, Path)),
    responses(
        (status = 200, body = PaymentView, description = "Captured"),
        (status = 402, description = "`payment-declined`"),
        (status = 404, description = "`payment-not-found`"),
        (status = 409, description = "`payment-voided`, `payment-not-authorized`"),
        (status = 503, description = "The same errors as for authorization; retry the request"),
    )
)]
async fn capture(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<PaymentId>,
    context: CallContext,
) -> Result<Response, Problem> {
    state.run(context, id, Operation::Capture).await
}

/// Capture a batch of payments.
///
/// The response lists the captured payments. To learn why another one failed, capture it individually.
#[utoipa::path(
    post, path = "/v1/captures", tag = "billing", request_body = PaymentIds,
    responses(
        (status = 200, body = PaymentIds),
        (status = 400, description = "`invalid-request`: more than 1,000 payments"),
        (status = 503, description = "The same errors as for authorization; retry the request"),
    )
)]
async fn capture_many(
    State(state): State<AppState>,
    context: CallContext,
    ApiJson(PaymentIds { payment_ids }): ApiJson<PaymentIds>,
) -> Result<Json<PaymentIds>, Problem> {
    check_batch_size(&payment_ids)?;
    let payment_key = context.payment_key_or(context.strategy_or(state.default_strategy));
    let payment_ids = state.payments.capture_many(context, payment_key, payment_ids).await?;
    Ok(Json(PaymentIds { payment_ids }))
}

/// Void a payment.
///
/// Releases the authorization. Voiding an unknown id prevents it from being authorized later.
#[utoipa::path(
    post, path = "/v1/payments/{id}/void", tag = "billing",
    params(("id" = PaymentId, Path)),
    responses(
        (status = 200, body = PaymentView, description = "No money is reserved"),
        (status = 409, description = "`payment-captured`: refund it instead"),
        (status = 503, description = "The same errors as for authorization; retry the request"),
    )
)]
async fn void(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<PaymentId>,
    context: CallContext,
) -> Result<Response, Problem> {
    state.run(context, id, Operation::Void).await
}

/// Refund a payment, fully or in part.
///
/// The client-chosen refund id makes the request idempotent.
#[utoipa::path(
    post, path = "/v1/payments/{id}/refunds", tag = "billing", request_body = RefundPayment,
    params(("id" = PaymentId, Path)),
    responses(
        (status = 201, body = RefundView, description = "Refunded"),
        (status = 200, body = RefundView, description = "Already refunded, or nothing is left to refund"),
        (status = 400, description = "`invalid-request`"),
        (status = 404, description = "`payment-not-found`"),
        (
            status = 422,
            description = "`over-refund` with `refundable`, `refund-mismatch`, `currency-mismatch`"
        ),
        (
            status = 503,
            description = "`payment-unknown`, `payment-in-progress`, `outcome-unknown`: retry with the \
                same id"
        ),
    )
)]
async fn refund(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<PaymentId>,
    context: CallContext,
    ApiJson(request): ApiJson<RefundPayment>,
) -> Result<(StatusCode, Json<RefundView>), Problem> {
    if request.amount.is_some_and(|amount| amount.amount_minor() == 0) {
        return Err(Problem::invalid("/amount/amount_minor", "a refund amount must be at least 1"));
    }

    tracing::Span::current().record("payment.id", id.as_str());
    let outcome = state.payments.refund(context, id, request).await?;
    let status = if outcome.is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(outcome.view)))
}

/// Look up payment records for the audit.
#[utoipa::path(
    post, path = "/v1/audit-records", tag = "audit", request_body = PaymentIds,
    responses(
        (status = 200, body = BillingRecords),
        (status = 400, description = "`invalid-request`: more than 1,000 payments"),
    )
)]
async fn audit_records(
    State(state): State<AppState>,
    ApiJson(lookup): ApiJson<PaymentIds>,
) -> Result<Json<BillingRecords>, Problem> {
    check_batch_size(&lookup.payment_ids)?;
    let records = state.payments.store.audit(&lookup.payment_ids).await.map_err(PaymentError::NothingDone)?;
    Ok(Json(records))
}

/// List all payment ids for the whole-shop audit.
#[utoipa::path(get, path = "/v1/audit-ids", tag = "audit", responses((status = 200, body = StoredIds)))]
async fn audit_ids(State(state): State<AppState>) -> Result<Json<StoredIds>, Problem> {
    let ids = state.payments.store.stored_ids().await.map_err(PaymentError::NothingDone)?;
    Ok(Json(ids))
}

fn check_batch_size(payment_ids: &[PaymentId]) -> Result<(), Problem> {
    if payment_ids.len() > BATCH_SIZE_MAX {
        return Err(Problem::invalid("/payment_ids", "a batch can have at most 1000 payments"));
    }
    Ok(())
}
