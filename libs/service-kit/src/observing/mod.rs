//! Observability: logs, metrics, traces, and descriptions of the machine and the build.

pub mod machine;
pub mod metrics;
pub mod overload;
pub mod profile;
pub mod telemetry;
pub mod traces;
