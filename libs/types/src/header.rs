//! The headers that one service passes on to the next, in lower case as in HTTP/2.

pub use service_kit::breakpoints::BREAKPOINTS;
pub use service_kit::faults::FAULT;
pub use service_kit::service::TRACEPARENT;

/// Names the strategy: `Lock-Strategy: raft`.
pub const LOCK_STRATEGY: &str = "lock-strategy";
/// Names the protection of the money: `Charge-Strategy: raft`.
pub const CHARGE_STRATEGY: &str = "charge-strategy";
/// Says how payment keys are made: `Payment-Key: stable`.
pub const PAYMENT_KEY: &str = "payment-key";
/// The client's key of one purchase (draft-ietf-httpapi-idempotency-key-header).
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// On an answer: names the parts of its request that had no effect.
pub const IGNORED_INPUT: &str = "ignored-input";
/// `true` on an answer that was stored earlier and is sent again.
pub const IDEMPOTENT_REPLAYED: &str = "idempotent-replayed";
