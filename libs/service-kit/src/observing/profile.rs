//! The cargo profile that a program was built with. A benchmark result means little without it, so each
//! report names it.
//!
//! `build.rs` supplies the name, because `debug_assertions` cannot tell two optimised profiles apart. Each
//! service shows its profile at `/healthz`.

use std::time::Duration;

use serde::Deserialize;

/// The profile of this program: `debug`, `demo`, `release`, or `unknown` for other settings. Cargo's `dev`
/// profile is called `debug`, like its output folder.
pub const NAME: &str = env!("BUILD_PROFILE");

const UNKNOWN: &str = "unknown";
const NAME_LEN_MAX: usize = 40;
const HEALTHZ_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct HealthzBody {
    profile: String,
}

/// Returns the profile of the service with this base URL, or `unknown` if the service does not name one.
pub async fn of_service(http: &reqwest::Client, url: &str) -> String {
    match get_healthz(http, url).await {
        Ok(HealthzBody { profile }) if is_valid_name(&profile) => profile,
        _ => UNKNOWN.to_owned(),
    }
}

async fn get_healthz(http: &reqwest::Client, url: &str) -> anyhow::Result<HealthzBody> {
    let response = http.get(format!("{url}/healthz")).timeout(HEALTHZ_TIMEOUT).send().await?;
    crate::connecting::response_body::json(response).await
}

/// Returns the command that uses the profile of this program, such as `cargo build --release` for `build`.
pub fn cargo(command: &str) -> String {
    match NAME {
        "debug" | UNKNOWN => format!("cargo {command}"),
        "release" => format!("cargo {command} --release"),
        name => format!("cargo {command} --profile {name}"),
    }
}

/// Validates a profile name, because it comes from another program and is printed to a terminal.
fn is_valid_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    (1..=NAME_LEN_MAX).contains(&text.len()) && text.chars().all(is_allowed)
}
