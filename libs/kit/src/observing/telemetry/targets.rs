//! The log targets that get special treatment: [`CONTEXT`] is always enabled, and `rate_limit.rs` has a rule
//! for each of the others.

/// The target of the spans that say which request or purchase a line is about. No filter hides them, because
/// a warning needs them most. Create them at the level `error`, and with few fields.
pub const CONTEXT: &str = "last_ticket::context";
/// The target of [`log_purchase!`](crate::log_purchase).
pub const PURCHASES: &str = "last_ticket::purchases";
/// The target of the front door's lines about rounds, faults and outages.
pub const FRONT_DOOR: &str = "boxoffice::events";
/// The target of the warning that a request could not get its lock.
pub const LOCK_ERRORS: &str = "guard::error";
/// The target of the warning that a fault was injected into a request.
pub(crate) const INJECTED_FAULTS: &str = "service_kit::experiments::faults";

/// Logs a step of a purchase: `log_purchase!(INFO, instance, trace_id, buyer = "ana", "seats held")`.
/// The form `log_purchase!(INFO; "seats held")` takes the instance and trace id from the current span.
///
/// The event has no parent span, because a request's span can contain the purchase's id. Anyone who reads
/// that id on a projector could cancel the purchase.
#[macro_export]
macro_rules! log_purchase {
    ($level:ident, $instance:expr, $trace_id:expr, $($fields_and_message:tt)+) => {
        $crate::log_purchase!(
            $level; service.instance = $instance, trace.id = $trace_id, $($fields_and_message)+
        )
    };
    ($level:ident; $($fields_and_message:tt)+) => {
        tracing::event!(
            target: $crate::telemetry::PURCHASES,
            parent: None,
            tracing::Level::$level,
            $($fields_and_message)+
        )
    };
}
