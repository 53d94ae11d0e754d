//! Parses, validates and normalizes the body of a purchase request.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use service_core::problem::Problem;
use service_kit::extract::parse;
use ticketing_types::checkout::BuyTickets;
use ticketing_types::{Buyer, IdempotencyKey};

use crate::domain::Checkout;
use crate::domain::error::CheckoutError;
use crate::domain::purchase::Order;

/// Parses the order, and normalizes the buyer's name.
pub(super) async fn parse_order(
    checkout: &Checkout,
    body: &[u8],
    key: &IdempotencyKey,
) -> Result<Order, Problem> {
    let request: BuyTickets = parse(body)?;
    let as_sent = Order::new(request.clone(), key);
    let normalized_buyer = validate(body, &request);
    if normalized_buyer.as_ref() == Ok(&request.buyer) {
        return Ok(as_sent);
    }

    // The request is invalid, or its buyer's name is not normalized. But version 0.1 stored requests as they
    // were sent, and a retry of one must not fail, or buy a second time.
    let earlier = checkout.store.find(&as_sent).await.map_err(CheckoutError::from)?;
    if earlier.is_some() {
        return Ok(as_sent);
    }

    let buyer = normalized_buyer?;
    Ok(Order::new(BuyTickets { buyer, ..request }, key))
}

/// Checks the rules that parsing does not, and returns the buyer's normalized name.
fn validate(body: &[u8], request: &BuyTickets) -> Result<Buyer, Problem> {
    reject_header_fields(body)?;
    request.items.check_size().map_err(|error| Problem::invalid("/items", error.0))?;
    request.buyer.normalized().map_err(|error| Problem::invalid("/buyer", error.0))
}

/// Rejects body fields that must be sent as headers. Other unknown fields are ignored, but ignoring these
/// would let the client believe that its strategy or fault had been applied.
fn reject_header_fields(body: &[u8]) -> Result<(), Problem> {
    let fields: BTreeMap<String, IgnoredAny> = parse(body)?;
    for field in fields.keys() {
        let normalized_field = field.to_ascii_lowercase().replace(['-', '_'], "");
        let header = match normalized_field.as_str() {
            "strategy" | "lockstrategy" => "Lock-Strategy",
            "chargestrategy" => "Charge-Strategy",
            "paymentkey" => "Payment-Key",
            "fault" => "Fault",
            _ => continue,
        };
        return Err(Problem::invalid(
            format!("/{field}"),
            format!("send this as the header {header}, not in the body"),
        ));
    }
    Ok(())
}
