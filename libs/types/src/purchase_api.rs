//! Describes the headers and the answers of `POST /v1/purchases`, for `/openapi.json`.
//!
//! Checkout executes this request, and the front door passes it on. Both use this one description.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use utoipa::openapi::header::Header;
use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};
use utoipa::{IntoParams, IntoResponses, ToSchema as _};

use crate::checkout::PurchaseView;
use crate::{ChargeStrategy, PaymentKey, ProblemKind, Strategy};

/// The errors of a purchase. The kinds of a row have the same status, and the remark is true for all of them.
const ERRORS: &[(&[ProblemKind], &str)] = {
    use ProblemKind::*;
    &[
        (&[InvalidRequest, IdempotencyKeyMissing, IdempotencyKeyInvalid, UnknownStrategy], ""),
        (&[PaymentDeclined], ""),
        (&[SoldOut], " with `lines`"),
        (&[HoldExpired, PurchaseCancelled], ""),
        (&[PurchaseInProgress], ": send the same request again later"),
        (&[IdempotencyKeyReused, LimitReached, UnknownEvent, MixedCurrencies], ""),
        (&[PurchaseRefused], ": for another reason"),
        (
            &[Overloaded, Busy, Contended, DatabaseBusy, LockWaitTimeout, InventoryUnavailable],
            ": nothing was done, send the same request again after `Retry-After`",
        ),
        (&[EventOnStage, CheckoutUnavailable], ": the same, from the front door"),
        (
            &[LockUnavailable, StrategyUnavailable],
            ": the same, but with `permanent` no retry succeeds until the shop gets other settings",
        ),
        (&[OutcomeUnknown], ": it may be in progress, send the same request again"),
    ]
};

/// The headers of a purchase. `IdempotencyKey` and `CallContext` read them.
#[derive(Debug, IntoParams)]
#[into_params(parameter_in = Header)]
#[non_exhaustive]
pub struct PurchaseHeaders {
    /// 1 to 255 visible ASCII characters without commas or backslashes; random for each purchase, the same
    /// for its retries
    #[param(rename = "Idempotency-Key", example = "example-key-1")]
    #[param(pattern = r#"^([!#-+\--\[\]-~]{1,255}|"[!#-+\--\[\]-~]{1,255}")$"#)]
    pub idempotency_key: String,
    /// How the seats are protected
    #[param(rename = "Lock-Strategy", nullable = false, example = "raft")]
    pub lock_strategy: Option<Strategy>,
    /// How the money is protected
    #[param(rename = "Charge-Strategy", nullable = false, example = "raft")]
    pub charge_strategy: Option<ChargeStrategy>,
    /// How billing makes its keys
    #[param(rename = "Payment-Key", nullable = false, example = "stable")]
    pub payment_key: Option<PaymentKey>,
    /// A fault for this request alone, such as `inventory.critical-section=delay=1s`; empty for none
    #[param(rename = "Fault", nullable = false, example = "")]
    pub fault: Option<String>,
}

/// The answers to a purchase.
#[derive(Debug)]
#[non_exhaustive]
pub struct PurchaseAnswers;

impl IntoResponses for PurchaseAnswers {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let bought = with_purchase("Bought; the money is reserved, and captured soon").header(
            "Idempotent-Replayed",
            header("`true` if this is the stored answer to an earlier request"),
        );
        let continues = with_purchase("Not known yet. The purchase continues: look at `Location`");
        let mut answers = vec![(StatusCode::CREATED, bought), (StatusCode::ACCEPTED, continues)];
        for (status, rows) in errors_by_status() {
            let mut answer = ResponseBuilder::new().description(rows.join("; "));
            if status == StatusCode::SERVICE_UNAVAILABLE {
                answer = answer.header("Retry-After", header("The seconds to wait before a retry"));
            }
            answers.push((status, answer));
        }
        answers
            .into_iter()
            .map(|(status, answer)| (status.as_str().to_owned(), answer.build().into()))
            .collect()
    }
}

fn errors_by_status() -> BTreeMap<StatusCode, Vec<String>> {
    let mut errors: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (kinds, remark) in ERRORS {
        let slugs: Vec<_> = kinds.iter().map(|kind| format!("`{}`", kind.slug())).collect();
        errors.entry(kinds[0].status()).or_default().push(format!("{}{remark}", slugs.join(", ")));
    }
    errors
}

fn with_purchase(description: &str) -> ResponseBuilder {
    let body = Content::new(Some(Ref::from_schema_name(PurchaseView::name())));
    let answer = ResponseBuilder::new().description(description).content("application/json", body);
    answer.header("Location", header("The address of the purchase"))
}

fn header(description: &str) -> Header {
    Header::builder().description(Some(description)).build()
}
