//! Describes the headers and the responses of `POST /v1/purchases`, for `/openapi.json`.
//!
//! Checkout executes this request, and the box office proxies it. Both use this description.

use std::collections::BTreeMap;

use http::StatusCode;
use utoipa::openapi::header::Header;
use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};
use utoipa::{IntoParams, IntoResponses, ToSchema as _};

use crate::checkout::PurchaseView;
use crate::{ChargeStrategy, PaymentKey, ProblemKind, Strategy, examples};

/// The errors of a purchase. Each row becomes a paragraph: the names of its kinds, followed by the remark.
/// All kinds in a row must have the same HTTP status.
const ERRORS: &[(&[ProblemKind], &str)] = {
    use ProblemKind::*;
    &[
        (&[InvalidRequest, IdempotencyKeyMissing, IdempotencyKeyInvalid, UnknownStrategy], ""),
        (&[PaymentDeclined], ""),
        (&[SoldOut], " with `lines`"),
        (&[HoldExpired, PurchaseCancelled], ""),
        (&[PurchaseInProgress], ": retry later with the same key"),
        (&[IdempotencyKeyReused, LimitReached, UnknownEvent, MixedCurrencies], ""),
        (&[PurchaseRefused], ": rejected for another reason"),
        (
            &[Overloaded, Busy, Contended, DatabaseBusy, LockWaitTimeout, InventoryUnavailable],
            ": not executed, so retry with the same key after `Retry-After`",
        ),
        (&[EventOnStage, CheckoutUnavailable], ": likewise, but returned by the box office"),
        (
            &[LockUnavailable, StrategyUnavailable],
            ": likewise, but with `permanent` set, retries fail until the shop is reconfigured",
        ),
        (&[DatabaseMismatch], ": not executed, and retries fail until the operator has acted"),
        (&[OutcomeUnknown], ": the purchase may have been executed, so retry with the same key"),
    ]
};

/// The headers of a purchase. `IdempotencyKey` and `CallContext` read them.
#[derive(Debug, IntoParams)]
#[into_params(parameter_in = Header)]
pub struct PurchaseHeaders {
    /// A random key for each purchase, reused for its retries: 1 to 255 visible ASCII characters, without
    /// commas or backslashes
    #[param(rename = "Idempotency-Key", example = "example-key-1")]
    // The character class is visible ASCII without `"`, `,` and `\`. The key may be bare or quoted.
    #[param(pattern = r#"^([!#-+\--\[\]-~]{1,255}|"[!#-+\--\[\]-~]{1,255}")$"#)]
    pub idempotency_key: String,
    /// The protection against overselling
    #[param(rename = "Lock-Strategy", nullable = false, example = "raft")]
    pub lock_strategy: Option<Strategy>,
    /// The protection against double charges
    #[param(rename = "Charge-Strategy", nullable = false, example = "raft")]
    pub charge_strategy: Option<ChargeStrategy>,
    /// Whether billing reuses its idempotency key at the payment gateway (`stable`), or sends a new one with
    /// each attempt (`fresh`)
    #[param(rename = "Payment-Key", nullable = false, example = "stable")]
    pub payment_key: Option<PaymentKey>,
    /// A fault to inject into this request, as `<point>=<effect>`, such as
    /// `inventory.critical-section=delay=1s`; empty for none
    #[param(rename = "Fault", nullable = false, example = "")]
    pub fault: Option<String>,
}

/// The OpenAPI responses of `POST /v1/purchases`.
#[derive(Debug)]
pub struct PurchaseResponses;

impl IntoResponses for PurchaseResponses {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let created = purchase_response(
            "Tickets issued. The payment is authorized, and will be captured shortly",
            examples::completed_purchase(),
        )
        .header("Idempotent-Replayed", header("`true` if this is the stored response to an earlier request"));
        let accepted = purchase_response(
            "The purchase is still in progress; poll `Location`",
            examples::pending_purchase(),
        );
        let mut responses = vec![(StatusCode::CREATED, created), (StatusCode::ACCEPTED, accepted)];

        for (status, paragraphs) in error_paragraphs_by_status() {
            let mut response = ResponseBuilder::new().description(paragraphs.join("\n\n"));
            if status == StatusCode::SERVICE_UNAVAILABLE {
                response = response.header("Retry-After", header("Seconds to wait before retrying"));
            }
            responses.push((status, response));
        }

        responses
            .into_iter()
            .map(|(status, response)| (status.as_str().to_owned(), response.build().into()))
            .collect()
    }
}

/// Renders the rows of [`ERRORS`] and groups them, because OpenAPI allows only one response per status.
fn error_paragraphs_by_status() -> BTreeMap<StatusCode, Vec<String>> {
    let mut paragraphs: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (kinds, remark) in ERRORS {
        let status = kinds[0].status();
        let slugs: Vec<_> = kinds.iter().map(|kind| format!("`{}`", kind.slug())).collect();
        let paragraph = format!("{}{remark}", slugs.join(", "));
        paragraphs.entry(status).or_default().push(paragraph);
    }
    paragraphs
}

/// Describes a response with a purchase as its body, and the purchase's URL in `Location`.
fn purchase_response(description: &str, example: serde_json::Value) -> ResponseBuilder {
    let mut body = Content::new(Some(Ref::from_schema_name(PurchaseView::name())));
    body.example = Some(example);

    ResponseBuilder::new()
        .description(description)
        .content("application/json", body)
        .header("Location", header("The purchase's URL"))
}

fn header(description: &str) -> Header {
    Header::builder().description(Some(description)).build()
}
