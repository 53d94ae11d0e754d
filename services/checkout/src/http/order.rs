//! Parses, validates and normalizes the body of a purchase request.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use service_kit::{Problem, extract::parse};
use ticketing_types::IdempotencyKey;
use ticketing_types::checkout::BuyTickets;

use crate::domain::Checkout;
use crate::domain::error::CheckoutError;
use crate::domain::purchase::Order;

/// Parses the order, and normalizes the buyer's name.
pub(super) async fn read(checkout: &Checkout, body: &[u8], key: &IdempotencyKey) -> Result<Order, Problem> {
    let request: BuyTickets = parse(body)?;
    let as_sent = Order::new(request.clone(), key);
    let buyer = reject_header_fields(body)
        .and_then(|()| request.items.check_size().map_err(|why| Problem::invalid("/items", why.0)))
        .and_then(|()| request.buyer.normalized().map_err(|why| Problem::invalid("/buyer", why.0)));
    // Version 0.1 stored requests as they were sent. A retry of one must not fail, or buy a second time.
    if buyer.as_ref() == Ok(&request.buyer)
        || checkout.store.find(&as_sent).await.map_err(CheckoutError::from)?.is_some()
    {
        return Ok(as_sent);
    }
    Ok(Order::new(BuyTickets { buyer: buyer?, ..request }, key))
}

/// Rejects body fields that must be sent as headers. Other unknown fields are ignored, but ignoring these
/// would let the client believe that its strategy or fault had been applied.
fn reject_header_fields(body: &[u8]) -> Result<(), Problem> {
    for field in parse::<BTreeMap<String, IgnoredAny>>(body)?.keys() {
        let header = match field.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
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
