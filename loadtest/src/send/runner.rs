//! Runs goose with a configuration and a scenario, and explains its errors. goose calls one run an *attack*.

use anyhow::anyhow;
use goose::client::GooseClientBuilder;
use goose::config::GooseConfiguration;
use goose::prelude::*;

/// Runs goose. A missed threshold is reported in the metrics, not as an error.
pub(crate) async fn run(mut config: GooseConfiguration, scenario: Scenario) -> anyhow::Result<GooseMetrics> {
    // goose opens its telnet controller by default. Keep it only if the user configured it, or if the run
    // waits for a start command that no WebSocket controller can deliver.
    let is_telnet_configured = config.telnet_host.is_some() || config.telnet_port.is_some();
    let needs_telnet = config.no_autostart && !config.websocket;
    if !is_telnet_configured && !needs_telnet {
        config.no_telnet = true;
    }

    // Without cookies, goose builds one client instead of one for each user. That client sends nothing (see
    // `Purchases::send`), so it need not load CA certificates, which fails on a machine that has none.
    let client = GooseClientBuilder::new().without_cookies().accept_invalid_certs(true);
    let attack = GooseAttack::initialize_with_config(config)
        .and_then(|attack| attack.set_client_builder_without_cookies(client))
        .map_err(explain)?;

    match attack.register_scenario(scenario).execute().await {
        Ok(metrics) => Ok(metrics),
        Err(GooseError::ThresholdsFailed { metrics, .. }) => Ok(*metrics.0),
        Err(error) => Err(explain(error)),
    }
}

/// Converts a goose error, adding the details that goose's own message omits.
pub(crate) fn explain(error: GooseError) -> anyhow::Error {
    match error {
        GooseError::InvalidOption { detail, .. }
        | GooseError::InvalidHost { detail, .. }
        | GooseError::FeatureNotEnabled { detail, .. }
        | GooseError::NoScenarios { detail } => anyhow!(replace_fields_with_flags(&detail)),
        GooseError::Io(error) => error.into(),
        GooseError::Serde(error) => error.into(),
        error => anyhow!("{error}"),
    }
    .context("goose")
}

/// Replaces goose's field names with the flags that users know: `configuration.run_time` becomes
/// `--run-time`.
fn replace_fields_with_flags(message: &str) -> String {
    let parts = message.split('`').map(|part| match part.strip_prefix("configuration.") {
        Some(field) => format!("--{}", field.replace('_', "-")),
        None => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}
