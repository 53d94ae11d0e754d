//! [`LogRules`]: how a program treats its own log targets, apart from their levels.

use tracing::Level;

/// The target of the spans that say which request or task a line is about. No filter hides them, because a
/// warning needs them most. Create them at the level `error`, and with few fields.
pub const CONTEXT: &str = "service_kit::context";
/// The target of the warning that a fault was injected into a request.
pub const INJECTED_FAULTS: &str = "service_kit::experiments::faults";

/// A program's rules, which add to those for `service-kit` and the lock cluster.
#[derive(Debug, Clone, Copy, Default)]
pub struct LogRules {
    /// The lines that have a rate limit of their own.
    pub quotas: &'static [Quota],
    /// The targets whose warnings are always written.
    pub unlimited: &'static [&'static str],
    /// The targets whose lines have no parent span, but inherit the current span's instance and trace id.
    pub detached: &'static [&'static str],
    /// The levels of the program's targets in exported traces, in the syntax of `RUST_LOG`.
    pub exported: &'static [&'static str],
}

/// A kind of line that has one rate limit per instance.
#[derive(Debug)]
pub struct Quota {
    /// The level `debug` for this target lifts the limit.
    pub target: &'static str,
    /// Whether a line with this target and level is of this kind.
    pub covers: fn(&str, Level) -> bool,
    /// What makes these lines frequent.
    pub flood: Flood,
    /// Logs the count, in a field named `omitted`. It is a function because `tracing` needs a constant
    /// target.
    pub report: fn(Omitted),
}

/// The cause of a flood of lines, which decides when they reappear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flood {
    /// Many requests. Samples of a crowd tell nothing, so the lines reappear only after a quiet second.
    Traffic,
    /// A lasting error. It may change, so a line reappears every 30 seconds.
    Outage,
}

/// The lines that one instance has omitted since the last report.
#[derive(Debug)]
pub struct Omitted {
    /// The number of lines.
    pub count: u64,
    /// The instance, if the lines named one.
    pub instance: Option<String>,
    /// Their level. Log the count at the same one, so that a level filter keeps both or neither.
    pub level: Level,
}

/// Logs an error or a warning. `tracing`'s own macros need a constant level.
#[macro_export]
macro_rules! log_at {
    ($level:expr, $($line:tt)+) => {
        if $level == tracing::Level::ERROR { tracing::error!($($line)+) } else { tracing::warn!($($line)+) }
    };
}
