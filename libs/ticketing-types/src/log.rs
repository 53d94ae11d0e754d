//! The shop's log targets, and its rules for them. `docs/reference/configuration.md` describes both.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use service_core::log_at;
use service_core::log_rules::{Flood, LogRules, Omitted, Quota};
use tracing::Level;

/// The target of [`log_purchase!`](crate::log_purchase).
pub const PURCHASES: &str = "last_ticket::purchases";
/// The target of the box office's lines about rounds, faults and outages.
pub const BOX_OFFICE: &str = "boxoffice::events";
/// The target of the warning that a request could not get its lock.
pub const LOCK_ERRORS: &str = "guard::error";

/// The targets that log each attempt to finish a purchase. Their `info` lines count as purchase lines.
const PURCHASE_RETRIES: [&str; 2] = ["checkout::domain::driver", "checkout::workers::recovery"];

pub const RULES: LogRules = LogRules {
    quotas: &[
        Quota {
            target: PURCHASES,
            covers: is_purchase_line,
            flood: Flood::Traffic,
            report: report_purchases,
        },
        Quota {
            target: LOCK_ERRORS,
            covers: |target, _| target == LOCK_ERRORS,
            flood: Flood::Outage,
            report: report_lock_errors,
        },
    ],
    // A stale write is rare, and each one matters. The box office logs changes of state.
    unlimited: &[PURCHASES, "inventory::domain::observing", BOX_OFFICE],
    detached: &[PURCHASES],
    exported: &["guard=debug", "inventory=debug", "last_ticket::purchases=off"],
};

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
            target: $crate::log::PURCHASES,
            parent: None,
            tracing::Level::$level,
            $($fields_and_message)+
        )
    };
}

fn is_purchase_line(target: &str, level: Level) -> bool {
    level == Level::INFO && (target == PURCHASES || PURCHASE_RETRIES.contains(&target))
}

fn report_purchases(Omitted { count: omitted, instance, .. }: Omitted) {
    static HAS_SHOWN_HINT: AtomicBool = AtomicBool::new(false);
    let is_first = !HAS_SHOWN_HINT.swap(true, Relaxed);
    let hint = is_first.then_some("RUST_LOG=last_ticket::purchases=debug shows all");
    tracing::info!(target: PURCHASES, omitted, hint, service.instance = instance, "purchase lines omitted");
}

fn report_lock_errors(Omitted { count: omitted, instance, level }: Omitted) {
    log_at!(level, target: LOCK_ERRORS, omitted, service.instance = instance, "lock errors omitted");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purchases_their_retries_and_lock_errors_have_quotas() {
        let quota_of = |target, level| {
            RULES.quotas.iter().find(|quota| (quota.covers)(target, level)).map(|quota| quota.target)
        };
        assert_eq!(quota_of(PURCHASES, Level::INFO), Some(PURCHASES));
        assert_eq!(quota_of("checkout::workers::recovery", Level::INFO), Some(PURCHASES));
        assert_eq!(quota_of(LOCK_ERRORS, Level::ERROR), Some(LOCK_ERRORS));
        assert_eq!(quota_of(PURCHASES, Level::WARN), None);
        assert_eq!(quota_of("checkout::workers::recovery", Level::WARN), None);
    }
}
