//! Builds the HTTP response that is stored with a purchase when it is sold or rejected.
//!
//! A retry must get the same response as the first request, byte for byte, so the purchase's row stores the
//! status code and body. They are built here, not in a handler, because the recovery worker also finishes
//! purchases, without any request.

use axum::http::StatusCode;
use service_core::problem::Problem;
use ticketing_types::checkout::{PurchaseStatus, PurchaseView};
use ticketing_types::{ProblemKind, PurchaseId};
use timestamp::Timestamp;

use super::purchase::Purchase;
use super::rejection::Rejection;

/// The rejections that keep their problem type in the buyer's response. All others become `purchase-refused`.
const SHOWN_TO_BUYERS: [ProblemKind; 8] = [
    ProblemKind::PaymentDeclined,
    ProblemKind::SoldOut,
    ProblemKind::HoldExpired,
    ProblemKind::PurchaseCancelled,
    ProblemKind::LimitReached,
    ProblemKind::UnknownEvent,
    ProblemKind::MixedCurrencies,
    // Inventory returns this if the cart's total price overflows.
    ProblemKind::InvalidRequest,
];

impl Purchase {
    /// Sets the stored response once the purchase is no longer pending. It is never replaced, even after a
    /// refund.
    pub(crate) fn set_response(&mut self, decided_at: Timestamp) {
        if self.has_stored_response() || self.saga.status() == PurchaseStatus::Pending {
            return;
        }

        self.timings.total_ms = (decided_at - self.created_at).whole_milliseconds().max(0) as f64;
        let (status, body) = build_response(self).unzip();
        self.answer_status = status.map(i64::from);
        self.answer_body = body;
    }
}

/// Returns the status and the body for a purchase that is not pending.
fn build_response(purchase: &Purchase) -> Option<(u16, String)> {
    let problem = match purchase.saga.status() {
        PurchaseStatus::Pending => return None,
        PurchaseStatus::Completed => {
            let sold = PurchaseView { status: PurchaseStatus::Completed, ..purchase.view() };
            let body = serde_json::to_string(&sold).expect("a view is plain data with string keys");
            return Some((StatusCode::CREATED.as_u16(), body));
        }
        PurchaseStatus::Rejected => problem_for_buyer(purchase.saga.rejection()?),
        // A cancelled purchase usually keeps its sale's response, but versions before 0.6 could lose it.
        PurchaseStatus::Cancelled => problem_for_buyer(&Rejection::of_kind(
            ProblemKind::PurchaseCancelled,
            "the purchase was cancelled; no money is kept",
        )),
    };

    // The first request and each retry get the same bytes, so the note must be true for both. The advice
    // comes first, so that the key does not look like the cause of the rejection.
    let advice = advice_for(&problem);
    let created_at = purchase.created_at.truncate_to_second();
    let note = format!("{advice}. The same key replays this response from {created_at}.");
    let problem =
        problem.with("note", note).instance(purchase_path(&purchase.id)).with("purchase_id", &purchase.id);
    Some((problem.status.as_u16(), problem.to_body()))
}

/// Tells a rejected buyer what to do next.
fn advice_for(problem: &Problem) -> &'static str {
    match ProblemKind::of(problem) {
        Some(ProblemKind::SoldOut) => "If seats become free, or to buy fewer, use a new Idempotency-Key",
        Some(ProblemKind::PaymentDeclined) => "Use another card and a new Idempotency-Key",
        Some(ProblemKind::LimitReached) => "Stay within the per-buyer limit, and use a new Idempotency-Key",
        Some(ProblemKind::UnknownEvent) => {
            "Create the event or correct its id, then use a new Idempotency-Key"
        }
        Some(ProblemKind::MixedCurrencies) => "Place one order per currency, each with a new Idempotency-Key",
        Some(ProblemKind::HoldExpired | ProblemKind::PurchaseCancelled) => {
            "To order again, use a new Idempotency-Key"
        }
        _ => "Fix the cause, then use a new Idempotency-Key",
    }
}

/// Converts a rejection from inventory or billing into the buyer's error.
pub(crate) fn problem_for_buyer(rejection: &Rejection) -> Problem {
    let kind = match rejection.kind() {
        Some(kind) if SHOWN_TO_BUYERS.contains(&kind) => kind,
        _ => ProblemKind::PurchaseRefused,
    };
    rejection.add_details_to(kind.problem())
}

pub(crate) fn purchase_path(id: &PurchaseId) -> String {
    format!("/v1/purchases/{id}")
}
