//! What a caller relies on in a response of `/readyz`.

use std::time::Duration;

use serde::Deserialize;

/// How long one check may take; a slower dependency counts as not ready.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The reason given by an instance that is shutting down. Callers match on this text.
pub(crate) const STOPPING: &str = "it is stopping";

/// The fields that callers read from a health response, besides its checks.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ReadinessDetails {
    pub(crate) service: Option<String>,
    pub(crate) cannot_reach: Option<String>,
}
