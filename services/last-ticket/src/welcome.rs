//! What the program prints when the shop is ready: where to find the page, and how to become its presenter.
//!
//! A token from the settings outlives the process, so it is never printed. The presenter gets a link that works once instead.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::Context as _;
use kit_output::announce;
use last_ticket::{Resources, ShopConfig, ready};
use service_kit::Secret;

/// How often a front door that waits for its services says what is missing.
const REPORT_EVERY: Duration = Duration::from_secs(30);

/// The addresses of a front door that other machines or containers can reach.
pub(crate) struct Invitation {
    url: String,
    /// The rest of the presenter's line, after the `#` of the link.
    presenter: String,
}

impl Invitation {
    /// Invites to this machine's address in its network. Adds the secret of the link to `config`.
    pub(crate) fn for_phones(config: &mut ShopConfig) -> anyhow::Result<Self> {
        let url = format!("http://{}", SocketAddr::new(network_address()?, config.ports.front_door));
        Ok(Self::new(url, &mut config.presenter.presenter_token, &mut config.link_code))
    }

    /// Invites to `url`. Adds its host name and the secret of the link to `config`.
    pub(crate) fn to(url: String, config: &mut boxoffice::Config) -> anyhow::Result<Self> {
        if let Some(name) = reqwest::Url::parse(&url)?.domain() {
            config.hosts = config.hosts.clone().and(name);
        }
        Ok(Self::new(url, &mut config.presenter.presenter_token, &mut config.link_code))
    }

    fn new(url: String, token: &mut Option<Secret>, code: &mut Option<Secret>) -> Self {
        let presenter = match token {
            Some(_) => format!("code={}  (works once)", code.insert(random_secret()).expose()),
            // This token ends with the process, and the presenter has no other way to learn it.
            None => format!("token={}", token.insert(random_secret()).expose()),
        };
        Self { url, presenter }
    }

    /// Prints the invitation as soon as the front door at `addr` can sell.
    pub(crate) async fn print_when_ready(self, addr: SocketAddr) {
        let door = format!("http://{}", boxoffice::reachable(addr));
        while let Err(error) = ready::wait(&door, REPORT_EVERY).await {
            tracing::warn!("still waiting for the services: {error:#}");
        }
        let Self { url, presenter } = self;
        announce!(
            "ready {url}

  API                 {url}/docs
  for buyers          {url}/buy
  for the presenter   {url}/#{presenter}"
        );
    }
}

/// Prints that the whole shop is ready, and what to try first.
pub(crate) fn print(door: &str, phones: Option<Invitation>, moved_ports: &str) {
    // Cargo sets this variable for a program that it runs.
    let loadtest =
        if std::env::var_os("CARGO").is_some() { "cargo run --bin loadtest --" } else { "loadtest" };
    announce!("ready {door}\n");
    match phones {
        Some(Invitation { url, presenter }) => announce!(
            "  for the presenter   {url}/#{presenter}
  for phones          {url}/buy"
        ),
        None => announce!(
            "  the talk            {door}/
  explore             {door}/explore
  start a race        curl -s {door}/v1/rounds -H 'content-type: application/json' -d '{{\"strategy\":\"none\",\"capacity\":10,\"buyers\":100}}'
  compare strategies  {loadtest} compare --target {door}"
        ),
    }
    announce!("{moved_ports}  API                 {door}/docs\n  stop                Ctrl-C\n");
}

/// Returns the lines that name the ports which replace the defaults. There are none if no port has moved.
pub(crate) fn moved_ports(resources: &Resources) -> String {
    let mut lines = String::new();
    for (at, flag) in resources.moved().iter().enumerate() {
        lines += &format!("  {:<20}{flag}\n", if at == 0 { "ports (not default)" } else { "" });
    }
    if resources.moved().iter().any(|flag| flag.starts_with("--lock-client-ports")) {
        let urls = resources.config.ports.lock_clients.map(|port| format!("http://127.0.0.1:{port}"));
        lines += &format!("  for lockctl         export LOCK_URLS={}\n", urls.join(","));
    }
    lines
}

pub(crate) fn random_secret() -> Secret {
    Secret::new(uuid::Uuid::new_v4().simple().to_string()).expect("not empty")
}

/// Returns the address of this machine in its network.
fn network_address() -> anyhow::Result<IpAddr> {
    // Connecting a UDP socket sends nothing. It chooses the local address for packets to another network.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).context(
        "phones cannot reach this machine, because it has no network: join a wireless network, or leave out --phones",
    )?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phones_get_an_address_in_the_network_or_the_reason_why_there_is_none() {
        match network_address() {
            Ok(address) => assert!(!address.is_loopback() && !address.is_unspecified(), "{address}"),
            Err(error) => assert!(error.to_string().contains("no network"), "{error:#}"),
        }
    }
}
