//! Logs the cluster's state changes under one target, each with the name of the member that observed it.

/// The tracing target, by which a log filter can select these events.
pub(crate) const TARGET: &str = "lock_node::cluster";

/// Logs an event outside any span: `log_cluster!(WARN, member_id, fields, "message")`.
///
/// The level `RECOVERY` is for the end of a problem. It means `INFO`, or `WARN` if the subscriber hides
/// `INFO`, so that a log that shows the warning also shows its end.
macro_rules! log_cluster {
    (RECOVERY, $($rest:tt)+) => {
        if tracing::event_enabled!(target: $crate::cluster_log::TARGET, tracing::Level::INFO) {
            log_cluster!(INFO, $($rest)+)
        } else {
            log_cluster!(WARN, $($rest)+)
        }
    };
    ($level:ident, $member:expr, $($fields_and_message:tt)+) => {
        tracing::event!(
            target: $crate::cluster_log::TARGET,
            parent: None,
            tracing::Level::$level,
            service.instance = format!("lock-node-{}", $member),
            $($fields_and_message)+
        )
    };
}

pub(crate) use log_cluster;
