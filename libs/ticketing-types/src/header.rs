//! The names of the shop's HTTP headers, in lower case as in HTTP/2.

pub use service_core::breakpoints::BREAKPOINTS;
pub use service_core::faults::FAULT;
pub use service_core::headers::INSTANCE_INDEX;
pub use service_core::trace_context::TRACEPARENT;

/// Selects the protection against overselling: `Lock-Strategy: raft`.
pub const LOCK_STRATEGY: &str = "lock-strategy";
/// Selects the protection against double charges: `Charge-Strategy: raft`.
pub const CHARGE_STRATEGY: &str = "charge-strategy";
/// Selects how the payment gateway's idempotency keys are generated: `Payment-Key: stable`.
pub const PAYMENT_KEY: &str = "payment-key";
/// The client's idempotency key for one purchase (draft-ietf-httpapi-idempotency-key-header).
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// A response header that lists the parts of the request that had no effect.
pub const IGNORED_INPUT: &str = "ignored-input";
/// A response header that is `true` if a retry got the stored response of an earlier request.
pub const IDEMPOTENT_REPLAYED: &str = "idempotent-replayed";
