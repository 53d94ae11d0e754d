//! The headers that one service passes on to the next, in lower case as in HTTP/2.

pub use service_kit::breakpoints::BREAKPOINTS;
pub use service_kit::faults::FAULT;
pub use service_kit::service::TRACEPARENT;

/// Names the strategy: `Lock-Strategy: raft`.
pub const LOCK_STRATEGY: &str = "lock-strategy";
/// Names the protection against double charges: `Charge-Strategy: raft`.
pub const CHARGE_STRATEGY: &str = "charge-strategy";
/// Says how payment keys are made: `Payment-Key: stable`.
pub const PAYMENT_KEY: &str = "payment-key";
/// The client's idempotency key for one purchase (draft-ietf-httpapi-idempotency-key-header).
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// A response header that lists the parts of the request that had no effect.
pub const IGNORED_INPUT: &str = "ignored-input";
/// `true` on a replay of a stored response.
pub const IDEMPOTENT_REPLAYED: &str = "idempotent-replayed";
