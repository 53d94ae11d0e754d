//! Builds the buyer's HTTP responses: a purchase's stored response, and errors.
//!
//! A purchase's response, whether a sale or a rejection, is built once (`domain/response.rs`) and saved with
//! it. The first request and every retry get the saved bytes ([`stored`]). A `CheckoutError` is not saved.

use std::time::Duration;

use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use service_core::problem;
use service_core::problem::{Failure, Problem};
use ticketing_types::checkout::CACHED_FIELD;
use ticketing_types::header::IDEMPOTENT_REPLAYED;
use ticketing_types::{ProblemKind, PurchaseId};

use crate::domain::error::CheckoutError;
use crate::domain::purchase::Purchase;
use crate::domain::rejection::Rejection;
use crate::domain::response::{problem_for_buyer, purchase_path};

/// The `Retry-After` for a purchase in progress, and the default for a 503.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Returns the stored response byte for byte, with a header that marks a replay.
pub(super) fn stored(purchase: Purchase, replayed: bool) -> Response {
    let status = stored_status(&purchase).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let is_sale = status == StatusCode::CREATED;
    let media_type = if is_sale { "application/json" } else { problem::MEDIA_TYPE };
    let body = purchase.answer_body.unwrap_or_default();
    let mut response = (status, [(header::CONTENT_TYPE, media_type)], body).into_response();

    let headers = response.headers_mut();
    if is_sale {
        headers.insert(header::LOCATION, location(&purchase.id));
    }
    if replayed {
        headers.insert(HeaderName::from_static(IDEMPOTENT_REPLAYED), HeaderValue::from_static("true"));
    }
    response
}

/// Returns `None` if the purchase has no stored response, or its status code is invalid.
fn stored_status(purchase: &Purchase) -> Option<StatusCode> {
    let code = u16::try_from(purchase.answer_status?).ok()?;
    StatusCode::from_u16(code).ok()
}

/// Returns the `Location` header's value for a purchase.
pub(super) fn location(id: &PurchaseId) -> HeaderValue {
    HeaderValue::try_from(purchase_path(id)).expect("an id is visible ASCII")
}

impl From<CheckoutError> for Problem {
    fn from(error: CheckoutError) -> Self {
        let detail = error.to_string();
        match error {
            CheckoutError::KeyReused => ProblemKind::IdempotencyKeyReused.problem().detail(detail),
            CheckoutError::InProgress(id) => ProblemKind::PurchaseInProgress
                .problem()
                .detail(detail)
                .with("purchase_id", &id)
                .retry_after(RETRY_AFTER),
            CheckoutError::Busy(rejection) => busy(&rejection),
            CheckoutError::SoldOut(rejection) => problem_for_buyer(&rejection).with(CACHED_FIELD, true),
            CheckoutError::NotFound => ProblemKind::PurchaseNotFound.problem().detail(detail),
            CheckoutError::Injected(problem) => problem,
            CheckoutError::Database(error) => service_db::problem(&error),
            CheckoutError::Unknown(Some(database_error)) => service_db::problem_after_effect(&database_error),
            CheckoutError::Unknown(None) => Self::outcome_unknown().detail(detail),
        }
    }
}

/// Returns a 503 with the `Retry-After` of the component that was busy.
fn busy(rejection: &Rejection) -> Problem {
    let retry_after = match rejection.failure {
        Failure::Later(wait) | Failure::Permanent(wait) => wait,
        // Each 503 has a `Retry-After`: the audit and our clients rely on that.
        _ => RETRY_AFTER,
    };
    rejection.add_details_to(Problem::busy(rejection.slug.clone(), retry_after))
}
