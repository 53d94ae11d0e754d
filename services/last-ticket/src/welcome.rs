//! The start message: where to find the page and the data, and how to buy the first ticket.

use std::net::SocketAddr;
use std::time::Duration;

use kit_output::announce;
use last_ticket::{Resources, ShopConfig, ready};
use service_kit::input::without_password;

use crate::public_access::Invitation;
use crate::variables::Variables;

/// How often a front door that waits for its services says what is missing.
const REPORT_EVERY: Duration = Duration::from_secs(30);

/// Returns the start message of the whole shop, up to the [`first_purchase`].
pub(crate) fn of_shop(
    resources: &Resources,
    invitation: Option<&Invitation>,
    variables: &Variables,
) -> String {
    let door = format!("http://127.0.0.1:{}", resources.config.ports.front_door);
    // Cargo sets this variable for a program that it runs.
    let loadtest =
        if std::env::var_os("CARGO").is_some() { "cargo run --bin loadtest --" } else { "loadtest" };
    let mut lines = match invitation {
        Some(invitation) => {
            [invitation.lines(&door), vec![("for phones", format!("{}/buy", invitation.url))]].concat()
        }
        None => vec![
            ("the talk", format!("{door}/")),
            ("explore", format!("{door}/explore")),
            ("compare strategies", format!("{loadtest} compare --quick --target {door}")),
        ],
    };
    lines.extend(moved_ports(resources));
    lines.push(("API", format!("{door}/docs")));
    lines.push(("data", place_of_data(&resources.config, variables)));
    // It has no flag, but a value for another project can hide the shop's warnings.
    let log = std::env::var_os("RUST_LOG").filter(|value| !value.is_empty()).map(|_| "RUST_LOG".to_owned());
    let names: Vec<_> = variables.list().into_iter().chain(log).collect();
    lines.extend((!names.is_empty()).then(|| ("variables in use", names.join(", "))));
    lines.push(("stop", "Ctrl-C".to_owned()));
    format!("ready {door}\n\n{}", table(&lines))
}

/// Prints the start message of the front door at `addr`, as soon as it can sell. Its presenter reaches it at
/// `local_url`.
pub(crate) async fn print_when_ready(addr: SocketAddr, invitation: Invitation, local_url: Option<String>) {
    let own_url = format!("http://{}", boxoffice::reachable(addr));
    while let Err(error) = ready::wait(&own_url, REPORT_EVERY).await {
        tracing::warn!("still waiting for the services: {error:#}");
    }
    let url = &invitation.url;
    let door = local_url.as_ref().unwrap_or(url);
    let mut lines = vec![("API", format!("{door}/docs")), ("for buyers", format!("{url}/buy"))];
    lines.extend(invitation.lines(door));
    let purchase = first_purchase(&own_url, door).await;
    announce!("ready {url}\n\n{purchase}\n\n{}", table(&lines));
}

/// Says where the shop keeps its purchases, and which variable has chosen that place.
pub(crate) fn place_of_data(config: &ShopConfig, variables: &Variables) -> String {
    match config.server_url() {
        Some(server) => {
            let first = without_password(&service_db::per_service_url(server, "inventory"));
            format!("{first} and three sibling databases{}", variables.source("DATABASE_URL"))
        }
        None => format!("the folder {}{}", config.data_dir.display(), variables.source("DATA_DIR")),
    }
}

/// Says how to buy a ticket at `door`. This process reaches the same front door at `own_url`.
pub(crate) async fn first_purchase(own_url: &str, door: &str) -> String {
    let command = boxoffice::first_purchase(own_url, door).await;
    format!(
        "Buy the last ticket, in a second terminal:\n\n  {command}\n\n\
         Then change \"ana\" to \"ben\", and send it again. Ben gets \"sold out\"."
    )
}

/// Returns the lines that name the ports which replace the defaults. There are none if no port has moved.
fn moved_ports(resources: &Resources) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    for flag in resources.moved() {
        lines.push((if lines.is_empty() { "ports (not default)" } else { "" }, flag.clone()));
    }
    if resources.moved().iter().any(|flag| flag.starts_with("--lock-client-ports")) {
        let urls = resources.config.ports.lock_clients.map(|port| format!("http://127.0.0.1:{port}"));
        lines.push(("for lockctl", format!("export LOCK_URLS={}", urls.join(","))));
    }
    lines
}

fn table(lines: &[(&str, String)]) -> String {
    lines.iter().map(|(label, text)| format!("  {label:<20}{text}")).collect::<Vec<_>>().join("\n")
}
