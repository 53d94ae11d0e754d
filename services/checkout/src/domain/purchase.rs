//! A purchase's data: the order, the strategies that apply to it, and its progress.

use sha2::{Digest as _, Sha256};
use ticketing_types::checkout::{BuyTickets, PurchaseStatus, PurchaseTimings, PurchaseView};
use ticketing_types::inventory::Ticket;
use ticketing_types::{
    Buyer, CallContext, Card, Cart, ChargeStrategy, IdempotencyKey, PaymentKey, PurchaseId, Strategy,
    idempotency,
};
use timestamp::Timestamp;

use super::saga::Saga;

/// The [`Purchase::claim_no`] of the request that begins a purchase.
const FIRST_CLAIM_NO: i64 = 1;

/// A row of the table `purchase`.
#[derive(Debug, Clone, PartialEq, sqlx::FromRow)]
pub struct Purchase {
    #[sqlx(rename = "purchase_id")]
    pub id: PurchaseId,
    #[sqlx(flatten)]
    pub order: Order,
    #[sqlx(flatten)]
    pub terms: Terms,
    #[sqlx(json)]
    pub saga: Saga,
    #[sqlx(json)]
    pub timings: PurchaseTimings,
    /// The buyer has cancelled the purchase, and it is not compensated or refunded yet.
    pub cancel_requested: bool,
    /// The HTTP status of the stored response, which is replayed to retries together with `answer_body`.
    pub answer_status: Option<i64>,
    pub answer_body: Option<String>,
    /// The fencing token of the lease (*claim*) that a driver holds while it runs the saga. Each takeover
    /// increments it, and only the driver with the current value can save the purchase.
    pub claim_no: i64,
    pub created_at: Timestamp,
}

/// What a buyer has ordered, under an idempotency key. Never changes.
#[derive(Debug, Clone, PartialEq, sqlx::FromRow)]
pub struct Order {
    pub buyer: Buyer,
    pub idempotency_key: String,
    /// A hash of the request, which tells a retry from another order with the same key.
    pub fingerprint: String,
    #[sqlx(json)]
    pub items: Cart,
    pub card: Card,
}

/// The strategies and trace of the original request. They are stored for the recovery worker.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct Terms {
    /// How inventory protects the seats.
    pub strategy: Strategy,
    /// How checkout and billing prevent a double charge.
    pub charge_strategy: ChargeStrategy,
    pub payment_key: PaymentKey,
    /// The request's W3C trace context.
    pub traceparent: Option<String>,
}

impl Order {
    pub fn new(request: BuyTickets, key: &IdempotencyKey) -> Self {
        let fingerprint = fingerprint(&request);
        let BuyTickets { buyer, items, card } = request;
        Self { buyer, idempotency_key: key.as_str().to_owned(), fingerprint, items, card }
    }

    /// Whether the fingerprint matches the buyer, cart and card.
    pub(crate) fn matches_fingerprint(&self) -> bool {
        let request = BuyTickets { buyer: self.buyer.clone(), items: self.items.clone(), card: self.card };
        self.fingerprint == fingerprint(&request)
    }

    /// Returns the name of the row in the table `fence` that stores this key's highest fencing token.
    pub(crate) fn fence_name(&self) -> String {
        format!("{}\n{}", self.buyer, self.idempotency_key)
    }

    /// Returns the name of the key's lock.
    pub(crate) fn lock_name(&self) -> String {
        idempotency::lock_name(&self.buyer, &self.idempotency_key)
    }
}

impl Terms {
    /// Takes the terms from a request's context, and fills in defaults for those that it omits.
    pub fn of(context: &CallContext, default_strategy: Strategy) -> Self {
        let strategy = context.strategy_or(default_strategy);
        Self {
            strategy,
            charge_strategy: context.charge_strategy_or(strategy),
            payment_key: context.payment_key_or(strategy),
            traceparent: context.traceparent.clone(),
        }
    }

    /// Copies these terms into the context for outgoing calls, so that no service uses its own default.
    pub fn apply(&self, mut context: CallContext) -> CallContext {
        context.strategy = Some(self.strategy);
        context.charge_strategy = Some(self.charge_strategy);
        context.payment_key = Some(self.payment_key);
        context.traceparent.clone_from(&self.traceparent);
        context
    }
}

impl Purchase {
    /// Creates a purchase with a new id, before its first step.
    pub fn new(order: Order, terms: Terms) -> Self {
        let created_at = now();
        // The id is a UUIDv7. Its timestamp keeps concurrent purchases on the same database pages. The rest
        // is fully random, because anyone who knows the id can cancel the purchase.
        let timestamp_ms = created_at.unix_millis().cast_unsigned();
        let id = uuid::Builder::from_unix_timestamp_millis(timestamp_ms, &rand::random()).into_uuid();
        Self {
            id: PurchaseId::parse(id.to_string()).expect("a UUID is an id"),
            order,
            terms,
            saga: Saga::default(),
            timings: PurchaseTimings::default(),
            cancel_requested: false,
            answer_status: None,
            answer_body: None,
            claim_no: FIRST_CLAIM_NO,
            created_at,
        }
    }

    /// Whether the request that began this purchase is no longer its driver.
    pub(crate) fn was_taken_over(&self) -> bool {
        self.claim_no > FIRST_CLAIM_NO
    }

    /// Whether a retry can be served from `answer_status` and `answer_body`.
    pub(crate) fn has_stored_response(&self) -> bool {
        self.answer_status.is_some()
    }

    /// Prepares a purchase that was read from the database for its next driver.
    pub(crate) fn resume(mut self) -> Self {
        self.saga = self.saga.resume();
        // If an older release saved a sale without its price, the saga confirms the hold again. The stored
        // response lacks the price too, so it must be rebuilt.
        if self.saga.goes_forward() {
            self.answer_status = None;
            self.answer_body = None;
        }
        self
    }

    /// Returns the purchase as the API shows it.
    pub fn view(&self) -> PurchaseView {
        // Tickets are invalid as soon as the buyer cancels, even if the saga has not started the refund yet.
        let invalid = self.cancel_requested || self.saga.has_invalid_tickets();
        let tickets = self.saga.tickets().iter().map(|ticket| Ticket { invalid, ..ticket.clone() }).collect();

        PurchaseView {
            id: self.id.clone(),
            status: match self.saga.status() {
                // Its refund has not begun yet.
                PurchaseStatus::Completed if self.cancel_requested => PurchaseStatus::Pending,
                status => status,
            },
            buyer: self.order.buyer.clone(),
            items: self.order.items.clone(),
            tickets,
            amount: self.saga.amount(),
            reason: self.saga.reason().map(str::to_owned),
            detail: self.saga.obstacle().map(str::to_owned),
            charge_strategy: Some(self.terms.charge_strategy),
            timings: self.timings,
            created_at: None,
        }
    }
}

fn fingerprint(request: &BuyTickets) -> String {
    // Hash the re-serialized request, so that whitespace and field order do not matter.
    sha256_hex(&serde_json::to_vec(request).expect("a request is plain data with string keys"))
}

fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Returns the current time, truncated to milliseconds so that both databases store it exactly.
pub fn now() -> Timestamp {
    Timestamp::now().truncate_to_millisecond()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(buyer: &str, key: &str, quantity: u64) -> Order {
        let body = serde_json::json!({
            "buyer": buyer, "card": "card_ok", "items": [{ "event_id": "gala", "quantity": quantity }],
        });
        let key = IdempotencyKey::parse(key).expect("a key");
        Order::new(serde_json::from_value(body).expect("an order"), &key)
    }

    #[test]
    fn the_fingerprint_depends_on_the_request_and_not_on_the_key() {
        assert_eq!(order("ann", "k", 1).fingerprint, order("ann", "other", 1).fingerprint);
        assert_ne!(order("ann", "k", 1).fingerprint, order("ann", "k", 2).fingerprint);
        assert_ne!(order("ann", "k", 1).fingerprint, order("bob", "k", 1).fingerprint);
    }

    #[test]
    fn the_fingerprint_of_a_stored_order_never_changes() {
        assert_eq!(
            order("ann", "k", 1).fingerprint,
            "b11879371fbb026176816bcc51a4d679fca5634f1b7a740c5fe6ee2bfee5f38b",
            "retries of stored purchases would get \"key reused\". Do not update this hash: leave a new \
             field out of the JSON when it is absent, as the comment in `BuyTickets` explains"
        );
    }

    #[test]
    fn an_id_cannot_be_guessed_from_the_one_before() {
        let terms = || Terms::of(&CallContext::default(), Strategy::Atomic);
        let ids: Vec<_> =
            (0..1000).map(|_| Purchase::new(order("ann", "k", 1), terms()).id.to_string()).collect();
        assert!(!ids.is_sorted(), "the ids are sequential");
    }
}
