//! Builds the startup message: where to find the page and the data, and how to buy the first ticket.

use std::net::SocketAddr;
use std::time::Duration;

use kit_output::announce;
use kit_text::input::without_password;
use last_ticket::{Resources, ShopConfig};

use crate::public_access::PublicAccess;
use crate::variables::Variables;

/// How often a standalone box office logs which services it is still waiting for.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(30);
const COMPOSE_LOGS: &str = "with Compose: docker compose logs -f $(docker compose config --services)";

/// Returns the all-in-one shop's startup message, without the [`first_purchase`] instructions.
pub(crate) fn shop_message(
    resources: &Resources,
    access: Option<&PublicAccess>,
    variables: &Variables,
) -> String {
    let base_url = format!("http://127.0.0.1:{}", resources.config.ports.box_office);
    // Cargo sets this variable for a program that it runs.
    let loadtest =
        if std::env::var_os("CARGO").is_some() { "cargo run --bin loadtest --" } else { "loadtest" };

    let mut lines = match access {
        Some(access) => {
            let mut lines = access.lines(&base_url);
            lines.push(("for phones", format!("{}/buy", access.url)));
            lines
        }
        None => vec![
            ("the talk", format!("{base_url}/")),
            ("explore", format!("{base_url}/explore")),
            ("compare strategies", format!("{loadtest} compare --quick --target {base_url}")),
        ],
    };
    lines.extend(moved_ports(resources));
    lines.push(("API", format!("{base_url}/docs")));
    lines.push(("data", data_location(&resources.config, variables)));

    let mut names = Vec::from_iter(variables.list());
    // `RUST_LOG` has no flag, but is listed because another project's value can hide the shop's warnings.
    if std::env::var_os("RUST_LOG").is_some_and(|value| !value.is_empty()) {
        names.push("RUST_LOG".to_owned());
    }
    if !names.is_empty() {
        lines.push(("variables in use", names.join(", ")));
    }

    lines.push(("stop", "Ctrl-C".to_owned()));
    format!("ready {base_url}\n\n{}", format_table(&lines))
}

/// Prints the startup message once the box office at `addr` is ready. The presenter's links use `local_url`,
/// if given.
pub(crate) async fn print_when_ready(addr: SocketAddr, access: PublicAccess, local_url: Option<String>) {
    let own_url = format!("http://{}", boxoffice::reachable(addr));
    while let Err(error) = service_kit::ready::wait(&own_url, WAIT_LOG_INTERVAL).await {
        tracing::warn!("still waiting for the services: {error:#}");
    }

    let url = &access.url;
    let base_url = local_url.as_ref().unwrap_or(url);
    let mut lines = vec![("API", format!("{base_url}/docs")), ("for buyers", format!("{url}/buy"))];
    // Compose sets `local_url`, and shows only this process's log.
    if local_url.is_some() {
        lines.push(("purchase logs", COMPOSE_LOGS.to_owned()));
    }
    lines.extend(access.lines(base_url));
    let purchase = first_purchase(&own_url, base_url).await;
    announce!("ready {url}\n\n{purchase}\n\n{}", format_table(&lines));
}

/// Describes where the shop stores purchases, and which variable, if any, chose that location.
pub(crate) fn data_location(config: &ShopConfig, variables: &Variables) -> String {
    match config.server_url() {
        Some(server) => {
            let inventory_url = without_password(&service_db::per_service_url(server, "inventory"));
            format!("{inventory_url} and three sibling databases{}", variables.source("DATABASE_URL"))
        }
        None => format!("the folder {}{}", config.data_dir.display(), variables.source("DATA_DIR")),
    }
}

/// Returns instructions for buying a ticket at `base_url`. This process reaches that box office at `own_url`.
pub(crate) async fn first_purchase(own_url: &str, base_url: &str) -> String {
    let command = boxoffice::first_purchase(own_url, base_url).await;
    format!(
        "Buy the last ticket, in a second terminal:\n\n  {command}\n\n\
         Then change \"ana\" to \"ben\", and send it again. Ben gets \"sold out\"."
    )
}

/// Returns the lines that list reassigned ports, if any.
fn moved_ports(resources: &Resources) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    for flag in resources.moved() {
        let label = if lines.is_empty() { "ports (not default)" } else { "" };
        lines.push((label, flag.clone()));
    }

    // By default, `lockctl` looks for the lock cluster on the default ports.
    if resources.moved().iter().any(|flag| flag.starts_with("--lock-client-ports")) {
        let urls = resources.config.ports.lock_clients.map(|port| format!("http://127.0.0.1:{port}"));
        lines.push(("for lockctl", format!("export LOCK_URLS={}", urls.join(","))));
    }
    lines
}

/// Formats labels and their texts as two aligned columns.
fn format_table(lines: &[(&str, String)]) -> String {
    lines.iter().map(|(label, text)| format!("  {label:<20}{text}")).collect::<Vec<_>>().join("\n")
}
