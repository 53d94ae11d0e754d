//! What the shop reports about itself: logs, metrics and traces.
//!
//! | file | what it tests |
//! |---|---|
//! | [`logs`] | logging settings |
//! | [`logged_events`] | what the default log shows |
//! | [`metrics`] | the oversold seats and double charges in `/metrics`, compared with the audit |
//! | [`traces`] | the OpenTelemetry trace of one purchase |

mod logged_events;
mod logs;
pub(crate) mod metrics;
mod traces;
