//! Builds one buyer's purchase request. Every retry uses the same idempotency key.

use reqwest::RequestBuilder;
use ticketing_types::checkout::BuyTickets;
use ticketing_types::{
    Buyer, Card, Cart, ChargeStrategy, FaultSpec, Line, PaymentKey, Quantity, Strategy, header,
};

/// One buyer's purchase request, with the strategies that the services should use for it.
#[derive(Debug, Clone, PartialEq)]
pub struct Order {
    /// Which part of the round it belongs to: `burst`, `triple`, `lost`, `probe`.
    pub group: &'static str,
    /// The buyer's index within the group.
    pub index: u32,
    /// The key by which the shop recognizes a retry of this purchase.
    pub idempotency_key: String,
    /// The name of the buyer.
    pub buyer: Buyer,
    /// The tickets to buy.
    pub items: Cart,
    /// The test card to pay with.
    pub card: Card,
    /// How inventory protects the seats.
    pub strategy: Strategy,
    /// How checkout and billing protect the money. `None`: the default of the strategy.
    pub charge_strategy: Option<ChargeStrategy>,
    /// Whether billing's retries reuse their idempotency key at the payment gateway. `None`: they do.
    pub payment_key: Option<PaymentKey>,
    /// A fault to inject.
    pub fault: Option<FaultSpec>,
}

impl Order {
    /// The route that accepts orders.
    pub const PATH: &'static str = "/v1/purchases";

    /// Returns this order of one event, for another number of seats.
    #[must_use]
    pub fn for_seats(self, quantity: Quantity) -> Self {
        let line = Line { quantity, ..self.items.lines()[0].clone() };
        Self { items: Cart::try_from(vec![line]).expect("one line"), ..self }
    }

    /// Adds body and headers to a `POST` to [`Order::PATH`].
    pub fn apply(&self, mut request: RequestBuilder) -> RequestBuilder {
        request = request.header(header::IDEMPOTENCY_KEY, &self.idempotency_key);
        request = request.header(header::LOCK_STRATEGY, self.strategy.name());
        if let Some(strategy) = self.charge_strategy {
            request = request.header(header::CHARGE_STRATEGY, strategy.name());
        }
        if let Some(key) = self.payment_key {
            request = request.header(header::PAYMENT_KEY, key.name());
        }
        if let Some(fault) = &self.fault {
            request = request.header(header::FAULT, fault.to_string());
        }

        let body = BuyTickets { buyer: self.buyer.clone(), items: self.items.clone(), card: self.card };
        request.json(&body)
    }
}
