//! Reads the body of a purchase as people write it.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use service_kit::{Problem, extract::parse};
use ticketing_types::IdempotencyKey;
use ticketing_types::checkout::BuyTickets;

use crate::domain::Checkout;
use crate::domain::error::CheckoutError;
use crate::domain::purchase::Order;

/// Returns the order, with the buyer's name in its normal form.
pub(super) async fn read(checkout: &Checkout, body: &[u8], key: &IdempotencyKey) -> Result<Order, Problem> {
    let request: BuyTickets = parse(body)?;
    let as_sent = Order::new(request.clone(), key);
    let buyer = refuse_headers_in(body)
        .and_then(|()| request.items.check_size().map_err(|why| Problem::invalid("/items", why.0)))
        .and_then(|()| request.buyer.normalized().map_err(|why| Problem::invalid("/buyer", why.0)));
    // Version 0.1 stored each request as it was sent. Its retry must not become an error, or a second
    // purchase.
    if buyer.as_ref() == Ok(&request.buyer)
        || checkout.store.find(&as_sent).await.map_err(CheckoutError::from)?.is_some()
    {
        return Ok(as_sent);
    }
    Ok(Order::new(BuyTickets { buyer: buyer?, ..request }, key))
}

/// Unknown fields are ignored. But with one of these, the client would believe that it has chosen an
/// experiment.
fn refuse_headers_in(body: &[u8]) -> Result<(), Problem> {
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
