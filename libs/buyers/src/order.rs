//! Builds one buyer's purchase request. Every retry uses the same idempotency key.

use reqwest::RequestBuilder;
use reqwest::header::{HeaderMap, HeaderName};
use service_core::fault_syntax::FaultSpec;
use ticketing_types::checkout::BuyTickets;
use ticketing_types::{
    Buyer, CallContext, Card, Cart, ChargeStrategy, Line, PaymentKey, Quantity, Strategy, header,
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
    /// Which of each service's instances gets it. Only the presenter may choose that.
    pub instance_index: Option<u8>,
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

    /// Returns this order for one instance of each service. Orders with the indexes 0 and 1 meet only in the
    /// database and in the lock cluster, if two instances are up.
    #[must_use]
    pub fn at_instance(self, index: u8) -> Self {
        Self { instance_index: Some(index), ..self }
    }

    /// Adds body and headers to a `POST` to [`Order::PATH`].
    pub fn apply(&self, request: RequestBuilder) -> RequestBuilder {
        request.headers(self.headers()).json(&self.body())
    }

    /// Returns the request's headers.
    pub fn headers(&self) -> HeaderMap {
        let mut context = CallContext {
            charge_strategy: self.charge_strategy,
            payment_key: self.payment_key,
            instance_index: self.instance_index,
            ..CallContext::with_strategy(self.strategy)
        };
        context.fault.spec.clone_from(&self.fault);
        let mut headers = HeaderMap::from(&context);
        // The shop explains a missing key.
        headers.extend(
            self.idempotency_key.parse().map(|key| (HeaderName::from_static(header::IDEMPOTENCY_KEY), key)),
        );
        headers
    }

    /// Returns the request's body.
    pub fn body(&self) -> BuyTickets {
        BuyTickets { buyer: self.buyer.clone(), items: self.items.clone(), card: self.card }
    }
}
